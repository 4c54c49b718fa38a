//! Declares and deletes exchanges and bindings for a client.

use ringlog_broker_base::security::typed_acls::EXCHANGE_PREFIX;
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::permissions::{Action, to};

use super::catalog::X_MATCH;
use super::entries::{Binding, Destination, EXCHANGE, Exchange, Kind, QUEUE, json};
use super::queues::{ATTEMPTS, RoutingContext, check_equivalent, contended};
use crate::limits::MAX_BINDING_BYTES;
use crate::refusal::{Cause, Refusal};
use crate::user::Rate;

fn check_not_default(name: &str) -> Result<(), Refusal> {
    if name.is_empty() {
        Err(Cause::Denied.because("operation not permitted on the default exchange"))
    } else {
        Ok(())
    }
}

impl RoutingContext<'_> {
    /// The exchange with this name, if the client may do `A` with it.
    pub async fn exchange<A: Action>(self, name: &str) -> Result<Exchange, Refusal> {
        check_not_default(name)?;
        let full = self.full(name)?;
        self.user.check::<A>((EXCHANGE_PREFIX, &full))?;
        self.find_exchange(name, &full).await
    }

    /// Finds an exchange without a check of the ACLs.
    pub(super) async fn find_exchange(self, name: &str, full: &str) -> Result<Exchange, Refusal> {
        let find = || self.gateway.catalog().exchange(self.vhost, full);
        if let Some(exchange) = find()? {
            return Ok(exchange);
        }
        // Another node may just have declared the exchange.
        catch_up(&self.gateway.shard).await;
        find()?
            .ok_or_else(|| Cause::NotFound.because(format!("no exchange '{name}' in vhost '{}'", self.vhost)))
    }

    /// Creates an exchange, or checks that the existing one has the same arguments.
    pub async fn declare_exchange(self, name: &str, new: &Exchange) -> Result<(), Refusal> {
        let RoutingContext { gateway, user, vhost } = self;
        check_not_default(name)?;
        let full = self.full(name)?;
        let acl = (EXCHANGE_PREFIX, full.as_str());
        catch_up(&gateway.shard).await;
        for _ in 0..ATTEMPTS {
            let old = gateway.catalog().exchange(vhost, &full);
            if let Some(old) = old.transpose() {
                if !user.may::<to::CreateTopic>(acl) {
                    user.check::<to::DescribeTopic>(acl)?;
                }
                return check_equivalent(
                    &format!("exchange '{name}'"),
                    vhost,
                    [new.arguments(), old?.arguments()],
                );
            }
            user.check::<to::CreateTopic>(acl)?;
            if name.starts_with("amq.") {
                return Err(
                    Cause::Denied.because(format!("exchange name '{name}' contains reserved prefix 'amq.*'"))
                );
            }
            if let Some(alternate) = &new.alternate {
                self.full(vhost.local(alternate))?;
                user.check::<to::Consume>(acl)
                    .and_then(|()| user.check::<to::Produce>((EXCHANGE_PREFIX, alternate)))?;
            }
            user.take(Rate::Mutations, 0).await;
            let key = format!("{EXCHANGE}{full}");
            if gateway.replace(vec![(key.clone(), None)], vec![(key, Some(json(new)))]).await? {
                user.has_changed("create", acl);
                return Ok(());
            }
        }
        Err(contended(name))
    }

    /// Deletes an exchange with its bindings, if it exists.
    pub async fn delete_exchange(self, name: &str, only_if_unused: bool) -> Result<(), Refusal> {
        let RoutingContext { gateway, user, vhost } = self;
        check_not_default(name)?;
        let full = self.full(name)?;
        user.check::<to::DeleteTopic>((EXCHANGE_PREFIX, &full))?;
        if name.starts_with("amq.") {
            return Err(Cause::Denied
                .because(format!("deletion of system exchange '{name}' in vhost '{vhost}' not allowed")));
        }
        user.take(Rate::Mutations, 0).await;
        catch_up(&gateway.shard).await;
        gateway.catalog().check_bindings_from(&full)?;
        if only_if_unused && gateway.catalog().bindings_from(&full).next().is_some() {
            return Err(Cause::Conflict.because(format!("exchange '{name}' in vhost '{vhost}' in use")));
        }
        let key = format!("{EXCHANGE}{full}");
        let destination = Destination::Exchange(full.clone());
        let bindings =
            || gateway.catalog().removals(|binding| binding.from == full || binding.to == destination);
        if gateway.catalog().exchange(vhost, &full)?.is_none() {
            return Ok(());
        }
        gateway.replace(Vec::new(), [bindings(), vec![(key.clone(), None)]].concat()).await?;
        user.has_changed("delete", (EXCHANGE_PREFIX, &full));
        // Bindings that were added during that change would come back with the next exchange of this name.
        match bindings() {
            late if late.is_empty() => Ok(()),
            late => gateway.replace(vec![(key, None)], late).await.map(drop),
        }
    }

    /// Checks both ends of a binding. Returns its exchange, and the key of the entry of its destination.
    async fn ends_of(self, binding: &Binding) -> Result<(Exchange, String), Refusal> {
        check_not_default(self.vhost.local(&binding.from))?;
        let destination = match &binding.to {
            Destination::Queue(name) => {
                self.queue::<to::Produce>(self.vhost.local(name)).await.map(|_| format!("{QUEUE}{name}"))
            }
            Destination::Exchange(name) => self
                .exchange::<to::Produce>(self.vhost.local(name))
                .await
                .map(|_| format!("{EXCHANGE}{name}")),
        }?;
        Ok((self.exchange::<to::Consume>(self.vhost.local(&binding.from)).await?, destination))
    }

    pub async fn bind(self, binding: &Binding) -> Result<(), Refusal> {
        let key = binding.entry_key();
        if key.len() > MAX_BINDING_BYTES {
            return Err(Cause::Conflict
                .because(format!("a binding has at most {MAX_BINDING_BYTES} bytes with its arguments")));
        }
        catch_up(&self.gateway.shard).await;
        for _ in 0..ATTEMPTS {
            let (exchange, destination) = self.ends_of(binding).await?;
            let is_known = |how: &Option<String>| {
                matches!(how.as_deref(), Some("all" | "any" | "all-with-x" | "any-with-x"))
            };
            if exchange.kind == Kind::Headers && !binding.arguments.get(X_MATCH).is_none_or(is_known) {
                return Err(Cause::Conflict.because("x-match must be all, any, all-with-x or any-with-x"));
            }
            let [known, from, to] = [key.clone(), format!("{EXCHANGE}{}", binding.from), destination]
                .map(|key| self.gateway.catalog().seen(key));
            if known.1.is_some() {
                return Ok(());
            }
            self.user.take(Rate::Mutations, 0).await;
            if self.gateway.replace(vec![from, to], vec![(key.clone(), Some(String::new()))]).await? {
                self.user.has_changed("bind", (EXCHANGE_PREFIX, &binding.from));
                return Ok(());
            }
        }
        Err(contended(&binding.from))
    }

    /// Removes a binding, if it exists.
    pub async fn unbind(self, binding: &Binding) -> Result<(), Refusal> {
        catch_up(&self.gateway.shard).await;
        match self.ends_of(binding).await {
            Err(Refusal { cause: Cause::NotFound, .. }) => return Ok(()),
            checked => checked?,
        };
        self.user.take(Rate::Mutations, 0).await;
        let changes = self.gateway.catalog().removals(|known| known == binding);
        if !changes.is_empty() {
            self.gateway.replace(Vec::new(), changes).await?;
            self.user.has_changed("unbind", (EXCHANGE_PREFIX, &binding.from));
        }
        Ok(())
    }
}
