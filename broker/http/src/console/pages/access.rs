//! Users, ACLs, quotas and the audit.

use ringlog_broker_base::security::typed_acls::in_usual_form;
use ringlog_client::access::{Operation, Pattern, Permission, Resource, ResourceKind, Rule};
use ringlog_security::access::{Host, Name, Rate};

use super::audit;
use crate::console::display::{self, counted};
use crate::console::form::{Field, Form, Input, last_word, word};
use crate::console::table::{Cell, Look, State, Table};
use crate::console::view::{Block, Page};
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let (tabs, tab) = visit.tabs(&["Users", "ACLs", "Quotas", "Audit"]);
    let mut page = Page { tabs, ..Page::new("Access") };
    let table = match tab {
        "Users" => users(visit).await?,
        "ACLs" => {
            let table = rule_table(visit, &rules(visit).await?).await;
            if let Ok(wish) = serde_json::from_str::<Rule>(visit.text("about")) {
                let (is_allowed, reason) = soon(visit.admin.test_access(&wish)).await?;
                let (state, may) = if is_allowed { (State::Good, "may") } else { (State::Bad, "may not") };
                let text = format!(
                    "{} {may} {} {}: {reason}",
                    wish.principal,
                    wish.operation,
                    Resource(wish.resource, &wish.name)
                );
                page.blocks.push(Block::Note(state, display::sentence(&text)));
            }
            let test = Form::new("Test", "May a user do this?", "test-acl", &[]).fields(rule_fields());
            let test = test
                .like("ringlog acl test {who} {operation} --resource {resource}:{name}[ --host {host}]")
                .unless(visit.read_only());
            let add = add_rule().unless(visit.cannot(Operation::Alter, Resource::CLUSTER).await);
            table
                .or("There are no ACLs.", "ringlog acl add USER read,write --topic orders")
                .forms([test, add])
        }
        "Quotas" => quotas(visit).await?,
        _ => soon(audit::newest(visit)).await?,
    };
    page.add(visit.arranged(table)?);
    Ok(page)
}

async fn users(visit: &Visit) -> Result<Table, Problem> {
    visit.needs(Operation::Describe, Resource::CLUSTER).await?;
    let (users, refusal) =
        (soon(visit.admin.users()).await?, visit.cannot(Operation::Alter, Resource::CLUSTER).await);
    let password = || Field::new("password", "Password", Input::Password);
    let rows = users.iter().map(|(name, mechanisms)| {
        let change = Form::new(
            "Set password",
            &format!("Set the password of {name}"),
            "set-password",
            &[("name", name)],
        )
        .fields([password()])
        .like(format!("ringlog user passwd {} < FILE", last_word(name)));
        let remove = Form::new("Remove", &format!("Remove {name}"), "remove-user", &[("name", name)])
            .text("This user cannot log in any more. The ACLs stay.")
            .confirmed(name)
            .like(format!("ringlog user remove {}", last_word(name)));
        let [change, remove] = [change, remove].map(|form| Cell::form(form.unless(refusal.clone())));
        vec![Cell::text(name), Cell::text(mechanisms.join(", ")).look(Look::Dim), change, remove]
    });
    let add =
        Form::new("Add", "Add a user", "add-user", &[]).fields([Field::required("name", "Name"), password()]);
    let table = Table::new(&counted(users.len(), "user"), &["User", "*Mechanisms", "", ""], rows);
    Ok(table
        .or("No user has a stored password.", "ringlog user add NAME < FILE")
        .forms([add.like("ringlog user add {name} < FILE").unless(refusal.clone())]))
}

pub async fn rules(visit: &Visit) -> Result<Vec<Rule>, Problem> {
    visit.needs(Operation::Describe, Resource::CLUSTER).await?;
    soon(visit.admin.rules()).await
}

pub async fn rule_table(visit: &Visit, rules: &[Rule]) -> Table {
    let refusal = visit.cannot(Operation::Alter, Resource::CLUSTER).await;
    let rows = rules.iter().map(|rule| {
        let (is_prefixed, is_denied) =
            (rule.pattern == Pattern::Prefixed, rule.permission == Permission::Deny);
        let flags = [(is_prefixed, " --prefixed"), (is_denied, " --deny")]
            .map(|(has, flag)| if has { flag } else { "" })
            .concat();
        let resource = word(&format!("{}:{}", rule.resource, rule.name));
        let about = serde_json::to_string(rule).expect("it has no map");
        let remove = Form::new("Remove", "Remove this ACL", "remove-acl", &[("about", &about)])
            .text(rule.to_string())
            .like(format!(
                "ringlog acl remove {} {} --resource {resource} --host {}{flags}",
                word(&rule.principal),
                rule.operation,
                word(&rule.host)
            ));
        vec![
            Cell::text(&rule.principal),
            if is_denied { Cell::state(State::Warn, "deny") } else { Cell::text("allow") },
            Cell::text(rule.operation.to_string()),
            Cell::text(rule.resource.to_string()).look(Look::Dim),
            Cell::text(&rule.name).look(Look::Mono),
            Cell::text(rule.pattern.to_string()).look(Look::Dim),
            Cell::text(&rule.host),
            Cell::form(remove.dangerous().unless(refusal.clone())),
        ]
    });
    let columns = ["Principal", "Permission", "Operation", "Resource", "*Name", "Pattern", "Host", ""];
    Table::new(&counted(rules.len(), "ACL"), &columns, rows)
}

fn rule_fields() -> Vec<Field> {
    vec![
        Field::required("who", "User, Group:NAME, or * for all"),
        Field::choice("operation", "Operation", Operation::ALL).value(Operation::Read),
        Field::choice("resource", "Kind of resource", ResourceKind::ALL),
        Field::new("name", "Its name, or * for all", Input::Line).hint("none for the cluster"),
        Field::new("host", "Address of the client", Input::Line).hint("any"),
    ]
}

fn add_rule() -> Form {
    let choices = [
        Field::choice("pattern", "The name is", ["", "prefixed"]),
        Field::choice("permission", "The operation is", ["", "deny"]),
    ];
    Form::new("Add", "Add an ACL", "add-acl", &[])
        .fields(rule_fields().into_iter().chain(choices.into_iter().zip(["literal", "allow"]).map(|(field, usual)| field.hint(usual))))
        .like("ringlog acl add {who} {operation} --resource {resource}:{name}[ --host {host}][ --{pattern}][ --{permission}]")
}

/// The ACL that the fields of [`rule_fields`] and [`add_rule`] describe.
pub fn rule_of<'a>(field: impl Fn(&str) -> &'a str) -> Result<Rule, String> {
    let resource = Resource(field("resource").parse()?, field("name"));
    let mut rule =
        Rule { principal: field("who").to_owned(), ..Rule::allow("", field("operation").parse()?, resource) };
    if !field("host").is_empty() {
        rule.host = field("host").parse::<Host>()?.to_string();
    }
    if !field("pattern").is_empty() {
        rule.pattern = field("pattern").parse()?;
    }
    if !field("permission").is_empty() {
        rule.permission = field("permission").parse()?;
    }
    let rule = in_usual_form(rule);
    rule.check().map(|()| rule)
}

async fn quotas(visit: &Visit) -> Result<Table, Problem> {
    visit.needs(Operation::DescribeConfigs, Resource::CLUSTER).await?;
    let (quotas, refusal) =
        (soon(visit.admin.quotas()).await?, visit.cannot(Operation::AlterConfigs, Resource::CLUSTER).await);
    let rows = quotas.iter().map(|(entity, rate, limit)| {
        let about = serde_json::to_string(&(&entity.user, &entity.client)).expect("it has no map");
        let flags = [(" ", &entity.user), (" --client-id ", &entity.client)].map(|(flag, name)| match name {
            Name::Is(name) => format!("{flag}{}", word(name)),
            Name::Default => format!("{flag}'*'"),
            Name::Any => String::new(),
        });
        let remove = Form::new(
            "Remove",
            &format!("Remove {rate} and the other quotas of these clients"),
            "remove-quota",
            &[("about", &about)],
        );
        let unit =
            if [Rate::Produce, Rate::Consume].contains(rate) { display::byte_rate } else { display::rate };
        vec![
            Cell::text(entity.user.to_string()),
            Cell::text(entity.client.to_string()),
            Cell::text(rate.to_string()).look(Look::Mono),
            Cell::figure(Some(*limit), unit),
            Cell::form(
                remove
                    .dangerous()
                    .like(format!("ringlog quota remove{}", flags.concat()))
                    .unless(refusal.clone()),
            ),
        ]
    });
    let fields = [
        Field::new("who", "User, or * for each", Input::Line),
        Field::new("client", "Client id, or * for each", Input::Line),
        Field::choice("rate", "What is limited", ["produce", "consume", "requests"]),
        Field::required("limit", "For each second and node").hint("10MiB"),
    ];
    let set = Form::new("Set", "Set a quota", "set-quota", &[]).fields(fields);
    let set =
        set.like("ringlog quota set[ {who}][ --client-id {client}] --{rate} {limit}").unless(refusal.clone());
    let table = Table::new(&counted(quotas.len(), "quota"), &["User", "Client", "*Rate", "#Limit", ""], rows);
    Ok(table.or("There are no quotas.", "ringlog quota set USER --produce 10MiB").forms([set]))
}
