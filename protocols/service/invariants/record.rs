//! Connects the invariants of the protocols on top of the service to their records of the traffic.

/// Implements the methods of `Invariant<Peer>` that pass the traffic to the record in a field. It is
/// no wrapper type like `WithTraffic`, because these invariants are public and must work alone.
///
/// With `inputs`, the invariant has its own `on_effects`, which must show the effects to the record.
/// An expression after the field becomes the first argument of the record's `on_input`.
macro_rules! keeps_record {
    (inputs: $record:ident $(, $first:expr)?) => {
        fn reads_traffic(&self) -> bool {
            true
        }

        fn on_input(
            &mut self,
            cluster: Cluster<'_, Peer>,
            node: NodeId,
            input: splitbrain_core::Input<'_, Peer>,
        ) {
            self.$record.on_input($($first,)? cluster, node, input);
        }
    };
    (inputs and effects: $record:ident $(, $first:expr)?) => {
        keeps_record!(inputs: $record $(, $first)?);

        fn on_effects(
            &mut self,
            cluster: Cluster<'_, Peer>,
            node: NodeId,
            effects: &[splitbrain_core::Effect<Peer>],
        ) -> Result<(), Violation> {
            self.$record.on_effects(cluster, node, effects);
            Ok(())
        }
    };
}

pub(crate) use keeps_record;
