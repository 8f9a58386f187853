//! The updates that a member passes on with its messages.

use super::Update;
use splitbrain_core::NodeId;
use std::collections::VecDeque;

/// The updates that a member still has to pass on. There is at most one for each member of the
/// group, because a newer update replaces the older one.
#[derive(Clone, Debug, Default)]
pub(super) struct News {
    /// The queue at index `n` has the updates that `n` messages have carried. New ones go to the
    /// front. So the news of a failure does not wait behind the news of hundreds of members that
    /// have just joined.
    queues: Vec<VecDeque<Update>>,
    /// The number of updates in all queues.
    len: usize,
}

impl News {
    /// Adds an update and starts to pass it on.
    pub(super) fn add(&mut self, update: Update) {
        self.forget(update.member);
        bug!(SpreadsNothing => return);
        self.queue(0).push_front(update);
        self.len += 1;
    }

    /// Returns up to `max` updates for a message. Updates that few messages have carried go first
    /// (section 4.1 of the paper). An update is removed after `transmissions` messages.
    pub(super) fn take(&mut self, max: usize, transmissions: u32) -> Vec<Update> {
        if self.is_empty() {
            return Vec::new();
        }
        let count = max.min(self.len);
        let mut taken = Vec::with_capacity(count);
        // The part of `taken` that came from the queue before this one.
        let (mut sent, mut moved) = (0, 0..0);
        while taken.len() < count || !moved.is_empty() {
            let (queue, first) = (self.queue(sent), taken.len());
            taken.extend(queue.drain(..queue.len().min(count - first)));
            for update in taken[moved].iter().rev() {
                queue.push_front(*update);
            }
            (sent, moved) = (sent + 1, first..taken.len());
        }
        for queue in self.queues.iter_mut().skip(transmissions as usize) {
            self.len -= queue.len();
            queue.clear();
        }
        taken
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Stops passing on updates about this member.
    pub(super) fn forget(&mut self, member: NodeId) {
        for queue in &mut self.queues {
            if let Some(position) = queue.iter().position(|update| update.member == member) {
                queue.remove(position);
                self.len -= 1;
                return;
            }
        }
    }

    fn queue(&mut self, sent: usize) -> &mut VecDeque<Update> {
        if sent >= self.queues.len() {
            self.queues.resize_with(sent + 1, VecDeque::new);
        }
        &mut self.queues[sent]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swim::State;
    use splitbrain_core::{Purpose, Seed};

    #[test]
    fn new_updates_go_first_and_old_ones_end() {
        let update = |number, incarnation| Update {
            member: NodeId::from_index(number),
            incarnation,
            state: State::Alive,
            by: NodeId::from_index(number),
        };
        let mut news = News::default();
        news.add(update(1, 0));
        news.add(update(2, 0));
        assert_eq!(news.take(1, 2), [update(2, 0)]);
        assert_eq!(news.take(1, 2), [update(1, 0)]);
        news.add(update(1, 1));
        assert_eq!(news.take(2, 2), [update(1, 1), update(2, 0)]);
        assert_eq!(news.take(2, 2), [update(1, 1)], "n3 was sent twice");
        assert_eq!(news.take(2, 2), []);
    }

    /// The digests of runs depend on the order of updates with the same number of messages.
    #[test]
    fn the_order_is_that_of_a_stable_sort_by_the_number_of_messages() {
        let mut rng = Seed(0).stream(Purpose::User(0));
        let (mut news, mut model) = (News::default(), Vec::<(u32, Update)>::new());
        for incarnation in 0..2_000 {
            if rng.index(2) == 0 {
                let member = NodeId::from_index(rng.index(20));
                let update = Update { member, incarnation, state: State::Alive, by: member };
                news.add(update);
                model.retain(|(_, old)| old.member != member);
                model.insert(0, (0, update));
                continue;
            }
            let (max, transmissions) = (rng.index(6), 3 + rng.index(3) as u32);
            model.sort_by_key(|(sent, _)| *sent);
            model.iter_mut().take(max).for_each(|(sent, _)| *sent += 1);
            let expected: Vec<Update> = model.iter().take(max).map(|(_, it)| *it).collect();
            model.retain(|(sent, _)| *sent < transmissions);
            assert_eq!(news.take(max, transmissions), expected);
            assert_eq!(news.is_empty(), model.is_empty());
        }
    }
}
