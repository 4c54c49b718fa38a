//! A button, and the form that it opens.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::display::{address, quoted, shown};

#[derive(Clone, Default)]
pub enum Input {
    #[default]
    Line,
    Lines,
    Password,
    /// A checkbox. Its value is `true` or empty.
    Check,
    Choice(Vec<String>),
}

#[derive(Clone, Default)]
pub struct Field {
    pub name: &'static str,
    pub label: String,
    pub value: String,
    pub hint: &'static str,
    pub input: Input,
    pub is_required: bool,
}

impl Field {
    pub fn new(name: &'static str, label: &str, input: Input) -> Field {
        Field { name, label: label.to_owned(), input, ..Field::default() }
    }

    /// A line that must not be empty.
    pub fn required(name: &'static str, label: &str) -> Field {
        Field { is_required: true, ..Field::new(name, label, Input::Line) }
    }

    /// A field with a list of choices. The first choice is the default.
    pub fn choice(name: &'static str, label: &str, all: impl IntoIterator<Item: ToString>) -> Field {
        let all = Vec::from_iter(all.into_iter().map(|one| one.to_string()));
        Field {
            value: all.first().cloned().unwrap_or_default(),
            ..Field::new(name, label, Input::Choice(all))
        }
    }

    pub fn value(self, value: impl ToString) -> Field {
        Field { value: value.to_string(), ..self }
    }

    pub fn hint(self, hint: &'static str) -> Field {
        Field { hint, ..self }
    }
}

#[derive(Clone, Default)]
pub struct Form {
    pub button: &'static str,
    pub title: String,
    pub text: String,
    pub action: String,
    pub fields: Vec<Field>,
    /// The command line that does the same. `{name}` is the value of a field. `[ --flag {name}]` is left out
    /// without a value, and is repeated for each line of it.
    pub pattern: String,
    pub is_dangerous: bool,
    /// Why the user cannot use the form.
    pub refusal: Option<String>,
}

/// A name as a part of [`Form::pattern`]. `{''` stands for a `{` that begins no field.
pub fn word(name: &str) -> String {
    quoted(name).replace('{', "{''")
}

/// A name at the end of [`Form::pattern`]. The name may look like a flag.
pub fn last_word(name: &str) -> String {
    format!("{}{}", if name.starts_with('-') { "-- " } else { "" }, word(name))
}

impl Form {
    /// A form for this change. The names in `about` are in the address, because browsers change line ends in
    /// fields.
    pub fn new(button: &'static str, title: &str, change: &str, about: &[(&str, &str)]) -> Form {
        let action = address(&format!("/console/change/{change}"), about);
        Form { button, title: shown(title), action, ..Form::default() }
    }

    pub fn text(self, text: impl Into<String>) -> Form {
        Form { text: text.into(), ..self }
    }

    pub fn fields(self, fields: impl IntoIterator<Item = Field>) -> Form {
        Form { fields: fields.into_iter().collect(), ..self }
    }

    pub fn like(self, pattern: impl Into<String>) -> Form {
        Form { pattern: pattern.into(), ..self }
    }

    pub fn dangerous(self) -> Form {
        Form { is_dangerous: true, ..self }
    }

    /// Makes the user type the name of the thing that is deleted.
    pub fn confirmed(self, name: &str) -> Form {
        self.dangerous().fields([Field::required("confirm", &format!("Type {} to confirm", shown(name)))])
    }

    pub fn unless(self, refusal: Option<String>) -> Form {
        Form { refusal: self.refusal.or(refusal), ..self }
    }

    pub fn id(&self) -> String {
        let mut hasher = DefaultHasher::new();
        (&self.action, &self.title).hash(&mut hasher);
        format!("form-{:x}", hasher.finish())
    }

    /// The command line with the initial values of the fields.
    pub fn command(&self) -> String {
        let mut command = self.pattern.clone();
        for Field { name, value, .. } in &self.fields {
            let optional =
                command.find(&format!("{{{name}}}]")).and_then(|end| Some((command[..end].rfind('[')?, end)));
            if let Some((start, end)) = optional {
                let flag = &command[start + 1..end];
                let lines = value.lines().map(|line| format!("{flag}{}", word(line)));
                let all = lines.collect::<String>();
                command.replace_range(start..end + name.len() + 3, &all);
            } else {
                command = command.replace(&format!("{{{name}}}"), &word(value));
            }
        }
        command.replace("{''", "{")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_of_a_form_has_its_values() {
        let line = |name, value| Field::required(name, "").value(value);
        let form = Form::default().fields([line("a", "{b} [x]"), line("b", "1\n2 3"), line("c", "")]);
        let form = form.like(format!("run {} {{a}}[ --set {{b}}][ --key {{c}}]", word("{a}")));
        assert_eq!(form.command(), "run '{a}' '{b} [x]' --set 1 --set '2 3'");
    }
}
