//! TLS, SASL mechanisms and ACLs, without a broker.

mod certificates;
mod chains;
mod files;
mod other_tools;
#[cfg(feature = "compare-x509-parser")]
mod random_certificates;
mod rules;
mod sasl;
mod tls;

#[cfg(feature = "mutants")]
#[test]
fn mutants_are_found() {
    let tests: [(&str, fn()); 3] = [
        ("certificate-for-both-ports", chains::no_certificate_is_valid_on_both_ports),
        ("deny-implies-describe", rules::rules_decide_as_a_plain_reading_of_them_does),
        ("audience-unchecked", sasl::only_a_valid_token_of_the_issuer_is_taken),
    ];
    for (mutant, test) in tests {
        let with_bug = || {
            let simulation = ringlog_reactor_sim::Simulation::new(0);
            simulation.set_mutant(Some(mutant));
            simulation.run(async { test() });
        };
        assert!(std::panic::catch_unwind(with_bug).is_err(), "{mutant} was not found");
    }
}
