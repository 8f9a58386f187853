//! Takes the place of virtual time on the systems that lack it.

use super::{Nodes, Obstacle};
use crate::logs::Logs;
use crate::program::Program;
use splitbrain::replay::Environment;
use splitbrain::system::Restored;
use splitbrain_core::Seed;

fn obstacle() -> Obstacle {
    Obstacle::NeedsRealTime("virtual time needs Linux on x86-64".to_owned())
}

pub(crate) fn check_virtual_time() -> Result<(), Obstacle> {
    Err(obstacle())
}

pub(crate) fn restore(_: &Environment) -> Restored {
    Restored::default()
}

pub(crate) fn simulate(
    _: &Program,
    _: Option<&Logs>,
    _: &[String],
    _: Seed,
) -> anyhow::Result<Box<dyn Nodes>> {
    Err(obstacle().into())
}
