//! The faults of a run of a guided search (`splitbrain hunt`).

use crate::fault::Injection;
use crate::scenario::FaultSpec;
use crate::span::Span;
use splitbrain_core::Seed;

/// The faults of a run of a guided search. They replace the sources of the scenario.
#[derive(Clone, Debug, Default)]
pub struct FaultPlan {
    /// Faults with fixed times and nodes, for example those of an earlier run. They are ordered by
    /// time.
    pub fixed: Vec<Injection>,
    /// Sources of faults.
    pub aimed: Vec<AimedFault>,
    /// From this time on, the sources of the scenario draw faults. `None`: they draw none.
    pub drawn_from: Option<Span>,
    /// The seed for everything that is drawn.
    pub seed: Seed,
}

/// A source of faults in a [`FaultPlan`].
#[derive(Clone, Debug)]
pub struct AimedFault {
    /// The source. Its faults wait for the probes in [`when`](FaultSpec::when), if there are any.
    pub spec: FaultSpec,
    /// Whether the faults affect the node that has reached the probe, instead of the victims of the
    /// source.
    pub targets_probe_node: bool,
}
