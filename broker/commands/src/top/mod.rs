//! `ringlog top`: shows what brokers do, once a second. `table` turns their counters into rates and lines,
//! and `terminal` has the screen and the keys.

mod table;
mod terminal;

use std::io::{self, IsTerminal, Write};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use ringlog_broker_admin::top::{Top, View};
use ringlog_broker_base::config::NodeAddress;
use ringlog_reactor::signal;

use self::table::Table;
use self::terminal::Terminal;
use crate::admin_port::{self, AdminPort};
use crate::failure::Failure;
use crate::output::Output;

const EVERY: Duration = Duration::from_secs(1);
const KEYS: &str = "t topics  p partitions  g groups  c clients  o cores  s sort  q quit";

/// Show what brokers do: topics, partitions, consumer groups, clients and cores
///
/// On a terminal, it shows new figures every second; keys choose the view and the order. It asks the admin
/// port. A broker with logins answers only on its own machine.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog top
  ringlog top groups --admin a:9644,b:9644,c:9644
  ringlog top cores --once
  ringlog top topics --json")]
pub struct TopArgs {
    /// What the rows are
    #[arg(default_value = "topics", ignore_case = true)]
    view: View,
    /// The admin ports of the brokers, separated by commas [default: 127.0.0.1:9644, unless its broker is not
    /// that of RINGLOG_BROKER]
    #[arg(long, value_name = "HOST:PORT,...", env = "RINGLOG_ADMIN", value_delimiter = ',', value_parser = admin_port::parse_address)]
    admin: Vec<NodeAddress>,
    /// Measure for a second, and print all rows; the default without a terminal
    #[arg(long)]
    once: bool,
    /// Measure for a second, and print all rows as JSON
    #[arg(long)]
    json: bool,
}

/// The answer of each broker.
type Answers = Vec<Result<Top, String>>;

/// Shows the figures.
pub fn run(args: &TopArgs) -> Result<(), Failure> {
    let mut output = Output::open()?;
    let admin = match &args.admin[..] {
        [] => vec![AdminPort::by_default()],
        named => named.iter().cloned().map(AdminPort::named).collect(),
    };
    let first = ask(&admin, args.view);
    if let Some(Err(why)) = first.first().filter(|_| first.iter().all(Result::is_err)) {
        return Err(Failure::said(why));
    }
    if !args.once && !args.json && io::stdout().is_terminal() && io::stdin().is_terminal() {
        return watch(&mut output, admin, args.view, first);
    }
    sleep(EVERY);
    let table = Table::new(args.view, &first, &ask(&admin, args.view));
    if args.json {
        return output.write_json(&table.to_json());
    }
    output.print(|out| table.lines(None).iter().try_for_each(|line| writeln!(out, "{line}")))
}

/// Asks all brokers at the same time, so that one that hangs does not hold up the others.
fn ask(admin: &[AdminPort], view: View) -> Answers {
    let path = format!("/api/v1/top/{}", view.name());
    thread::scope(|scope| {
        let asking: Vec<_> = admin.iter().map(|port| scope.spawn(|| port.get(&path))).collect();
        asking.into_iter().map(|one| one.join().expect("a panic ends the process")).collect()
    })
}

/// Draws the screen until a key or a signal ends it. Keys also work while a broker does not answer.
fn watch(
    output: &mut Output,
    admin: Vec<AdminPort>,
    mut view: View,
    mut last: Answers,
) -> Result<(), Failure> {
    signal::block_termination().map_err(Failure::cannot("block signals"))?;
    let terminal = Terminal::open().map_err(Failure::cannot("use the terminal"))?;
    let (mut table, mut due, mut asking) = (Table::new(view, &[], &last), Instant::now() + EVERY, None);
    let mut shown = Vec::new();
    while !signal::is_termination_pending() {
        let (columns, rows) = terminal.size();
        let mut lines = table.lines(Some((columns, rows.saturating_sub(1))));
        lines.resize(rows.saturating_sub(1), String::new());
        lines.push(KEYS.chars().take(columns).collect());
        if lines != shown {
            output.print_raw(|out| Terminal::draw(out, &lines))?;
            shown = lines;
        }
        let key = terminal.key().map_err(Failure::cannot("read a key"))?;
        match key.map(|key| key.to_ascii_lowercase()) {
            Some(b'q') => break,
            Some(b's' | b'\t') => table.sort_by_next(),
            Some(key) if let Some(place) = b"tpgco".iter().position(|one| *one == key) => {
                (view, last, due, asking) = (View::value_variants()[place], Vec::new(), Instant::now(), None);
                table = Table::new(view, &[], &[]);
            }
            _ => {}
        }
        if asking.is_none() && Instant::now() >= due {
            let admin = admin.clone();
            (asking, due) = (Some(thread::spawn(move || ask(&admin, view))), Instant::now() + EVERY);
        }
        if let Some(done) = asking.take_if(|asking| asking.is_finished()) {
            let answers = done.join().expect("a panic ends the process");
            table = Table::new(view, &last, &answers).sorted_like(&table);
            last = answers;
        }
    }
    Ok(())
}
