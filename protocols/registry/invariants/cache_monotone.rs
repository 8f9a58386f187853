//! Invariant `cache-monotone`: a cache never returns to an older revision.

use super::super::Peer;
use crate::discovery::Label;
use crate::discovery::cache::Cache;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// While a client runs, the revision of each service in its cache never decreases. So old data does
/// not bring back an instance that has disappeared. (In ZooKeeper #1154 and similar bugs, clients
/// saw an earlier state after they had changed to another server.)
#[derive(Debug, Default)]
pub struct CacheMonotone {
    /// For each node, the last revision of each service, in ascending order of the services.
    known: NodeMap<Vec<(Label, u64)>>,
}

impl CacheMonotone {
    fn check(&mut self, node: NodeId, cache: &Cache) -> Result<(), String> {
        let known = self.known.or_default(node);
        // Both lists have the same order, so one pass is enough.
        let mut nth = 0;
        for (service, revision) in cache.services() {
            // A service that has left the cache keeps its entry here, so it must not return with an
            // older revision.
            while known.get(nth).is_some_and(|(before, _)| before < service) {
                nth += 1;
            }
            match known.get_mut(nth) {
                Some((same, before)) if same == service => {
                    if revision < *before {
                        return Err(format!(
                            "{node} has {service} at revision {revision}, but had it at revision {before} before"
                        ));
                    }
                    *before = revision;
                }
                _ => known.insert(nth, (service.clone(), revision)),
            }
            nth += 1;
        }
        Ok(())
    }
}

impl Invariant<Peer> for CacheMonotone {
    fn property(&self) -> &'static str {
        "cache-monotone"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(engine) = cluster.node(touched).and_then(Peer::engine) else {
            self.known.remove(&touched);
            return Ok(());
        };
        let checked = self.check(touched, engine.cache());
        checked.or_else(|what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::cache::CacheSettings;
    use splitbrain_core::Time;

    #[test]
    fn cache_with_an_older_revision_is_a_violation() {
        let node = NodeId::from_index(4);
        let web = Label::new("web").unwrap();
        let at = |revision| {
            let mut cache = Cache::new(CacheSettings::default());
            cache.apply_lookup(&web, revision, [], Time::ZERO);
            cache
        };
        let mut property = CacheMonotone::default();
        assert_eq!(property.check(node, &at(3)), Ok(()));
        assert_eq!(property.check(node, &at(5)), Ok(()));
        let mut other = Cache::new(CacheSettings::default());
        other.apply_lookup(&Label::new("db").unwrap(), 1, [], Time::ZERO);
        other.apply_lookup(&Label::new("zoo").unwrap(), 1, [], Time::ZERO);
        assert_eq!(property.check(node, &other), Ok(()), "the cache may drop a service");
        assert_eq!(
            property.check(node, &at(4)).unwrap_err(),
            "n5 has web at revision 4, but had it at revision 5 before"
        );
    }
}
