//! Turns the subject of a client's certificate into a user, as Kafka's `ssl.principal.mapping.rules` do.

use std::str::FromStr;

use regex::Regex;

/// Rules such as `RULE:^CN=([^,]*).*$/$1/L, DEFAULT`. The first one that matches the whole subject counts.
#[derive(Clone, Debug)]
pub struct NameRules(Vec<NameRule>);

#[derive(Clone, Debug)]
struct NameRule {
    pattern: Regex,
    replacement: String,
    case: fn(&str) -> String,
}

impl NameRules {
    /// The name of the user, if a rule matches.
    pub fn user_of(&self, subject: &str) -> Option<String> {
        let rule = self.0.iter().find(|rule| rule.pattern.is_match(subject))?;
        Some((rule.case)(&rule.pattern.replace(subject, &rule.replacement)))
    }
}

impl FromStr for NameRules {
    type Err = String;

    fn from_str(mut text: &str) -> Result<NameRules, String> {
        let regex = |pattern| Regex::new(pattern).expect("a valid pattern");
        let next = regex(r"^\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)");
        let mut rules = Vec::new();
        while !text.is_empty() || rules.is_empty() {
            let found = next
                .captures(text)
                .ok_or_else(|| format!("expected DEFAULT or RULE:PATTERN/REPLACEMENT/[L|U] at `{text}`"))?;
            let part = |number, default| found.get(number).map_or(default, |part| part.as_str());
            let pattern = Regex::new(&format!("^(?:{})$", part(1, "(?s).*"))).map_err(|error| {
                format!("{error}\nthe syntax is that of Rust and not of Java; see docs/security.md")
            })?;
            // Java reads `$1_a` as the first group followed by `_a`. Rust needs braces for that.
            let replacement = regex(r"\$(\d+)").replace_all(part(2, "$0"), "$${$1}").replace(r"\/", "/");
            let case = match part(3, "") {
                "L" => str::to_lowercase,
                "U" => str::to_uppercase,
                _ => str::to_owned,
            };
            rules.push(NameRule { pattern, replacement, case });
            text = &text[found[0].len()..];
        }
        Ok(NameRules(rules))
    }
}
