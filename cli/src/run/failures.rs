//! Saves, groups and shrinks the failures of a campaign. All of this repeats runs, so it follows
//! the verdict, and each step has a time limit.

use super::ScenarioRun;
use crate::html::shell_word;
use crate::run_page;
use crate::shrink::{self, ShrinkLimit};
use crate::timer::Timer;
use splitbrain::Seed;
use splitbrain::campaign::Campaign;
use splitbrain::case::RunInput;
use splitbrain::report::{Evidence, failure_folder, write_report_within};
use splitbrain::run::{Report, Script};
use splitbrain::shrink::try_shrink_report;
use splitbrain::world::TraceDetail;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;

impl ScenarioRun<'_> {
    /// Prints the verdict, and then each further result as soon as it is known.
    pub(super) fn report(
        &mut self,
        campaign: &Campaign,
        interrupt: &AtomicBool,
    ) -> anyhow::Result<()> {
        self.say(Self::print_verdict)?;
        let firsts = self.first_of_each_property();
        let limit = self.output.shrink_limit();
        let timer = Timer::start(limit.time, Some(interrupt));
        for &index in &firsts {
            self.say(|run, out| run.print_failure(index, out))?;
            self.save(index, true, &|| timer.is_over());
            self.say(|run, out| run.print_replay(index, out))?;
        }
        self.say(Self::print_numbers)?;

        let timer = Timer::start(limit.time, Some(interrupt));
        self.is_grouping_finished =
            self.outcome.classify(campaign, self.case, &|| timer.is_over(), &self.reports);
        let groups = self.first_of_each_group();
        for &index in &groups {
            self.save(index, true, &|| timer.is_long_over());
        }
        self.say(|run, out| run.print_groups(&firsts, out))?;

        // A property has no group if the time for grouping was too short.
        let examples: BTreeSet<usize> = firsts.into_iter().chain(groups).collect();
        let examples: Vec<usize> =
            examples.into_iter().filter(|index| self.folder(*index).is_some()).collect();
        self.shrink_each(&examples, limit, interrupt)?;
        if campaign.distinct.is_none() {
            self.save_others(&Timer::start(self.output.folders_time(), Some(interrupt)))?;
        }
        Ok(())
    }

    /// Returns the index of the first failure of each property. The expected property is last.
    fn first_of_each_property(&self) -> Vec<usize> {
        let failures = &self.outcome.summary.failures;
        let property = |index: &usize| failures[*index].1.property.as_str();
        let mut seen = BTreeSet::new();
        let mut firsts: Vec<usize> =
            (0..failures.len()).filter(|index| seen.insert(property(index))).collect();
        firsts.sort_by_key(|index| property(index) == self.expected());
        firsts
    }

    fn first_of_each_group(&self) -> Vec<usize> {
        let groups = self.outcome.summary.distinct.iter();
        groups.filter_map(|group| self.index_of(group.first)).collect()
    }

    /// Returns the run of a guided search with this number.
    fn hunted(&self, number: Seed) -> Option<&RunInput> {
        self.outcome.hunt.as_ref()?.failing_run(number)
    }

    fn can_save(&self) -> bool {
        self.write_error.is_none() && self.reports.len() < self.output.folders_max()
    }

    /// Writes the folder of a failure, unless it is written already or there are enough folders.
    /// `is_example` says that it will be shrunk. `stop` ends the search for its cause.
    fn save(&mut self, index: usize, is_example: bool, stop: &(dyn Fn() -> bool + Sync)) {
        let seed = self.outcome.summary.failures[index].0;
        if !self.can_save() || self.reports.contains_key(&seed) {
            return;
        }
        let (report, folder) = if let Some(run) = self.hunted(seed) {
            // Several runs of a search have the same seed, so `seed` is the number of the run.
            let name = format!("{}-hunt-{seed}", run.case.name().replace('/', "-"));
            let report = run.run(Some(TraceDetail::Everything));
            let folder =
                write_report_within(&self.output.report.join(name), &*run.case, &report, stop);
            (report, folder)
        } else {
            let report = self.case.run(seed, &Script::DRAWN, Some(TraceDetail::Everything));
            let folder = failure_folder(&self.output.report, self.case, seed);
            let folder = write_report_within(&folder, self.case, &report, stop);
            (report, folder)
        };
        match folder {
            Ok(folder) => self.folders[index] = folder,
            Err(error) => self.write_error = Some(error.into()),
        }
        self.evidence.extend(Evidence::of(&report).map(|evidence| (seed, evidence)));
        // Shrinking adds the cause to the page of a slow run, and this must not cost another run.
        let keeps_trace = is_example && shrink::can_be_slow(self.case);
        self.reports.insert(seed, if keeps_trace { report } else { report.without_events() });
    }

    /// Writes the page of the only seed, with what shrinking has shown about it.
    pub(super) fn write_page_of(&self, seed: Seed, file: &Path) -> anyhow::Result<()> {
        let saved = self.index_of(seed).and_then(|index| self.folder(index));
        let write = |report: &Report| {
            let shrunk = self.shrunk.iter().find(|(failing, ..)| *failing == seed);
            let explained = shrunk.and_then(|(_, shrunk, _)| shrunk.explaining(self.case, report));
            let case = explained.as_deref().unwrap_or(self.case);
            run_page::write(file, case, report, saved.map(|saved| &*saved.folder))
        };
        match self.reports.get(&seed).filter(|_| shrink::can_be_slow(self.case)) {
            Some(traced) => write(traced),
            None => write(&self.case.run(seed, &Script::DRAWN, Some(TraceDetail::Everything))),
        }
    }

    /// Saves the failures that have no folder yet.
    fn save_others(&mut self, timer: &Timer<'_>) -> anyhow::Result<()> {
        let failures = self.folders.len();
        for index in 0..failures {
            if !self.can_save() || self.reports.len() == failures {
                break;
            }
            if timer.is_over() {
                return self.say(Self::print_unsaved);
            }
            self.save(index, false, &|| timer.is_long_over());
        }
        Ok(())
    }

    /// Shrinks these failures. Each result goes to the folder `shrunk` in the folder of its failure.
    fn shrink_each(
        &mut self,
        indexes: &[usize],
        limit: ShrinkLimit,
        interrupt: &AtomicBool,
    ) -> anyhow::Result<()> {
        let timer = Timer::start(limit.time, Some(interrupt));
        for (done, &index) in indexes.iter().enumerate() {
            if limit.steps == 0 || timer.is_interrupted() || self.write_error.is_some() {
                break;
            }
            if done == 0 {
                self.say(|_, out| writeln!(out, "  {limit}"))?;
            }
            let seed = self.outcome.summary.failures[index].0;
            let (Some(folder), Some(report)) = (self.folder(index), self.reports.get(&seed)) else {
                continue;
            };
            let (original, path) = (folder.folder.clone(), folder.folder.join("shrunk"));
            let case = self.hunted(seed).map_or(self.case, |run| &*run.case);
            // Each failure gets an equal share of the remaining time.
            let time = timer.left().map(|left| left / (indexes.len() - done) as u32);
            let found = limit.with_time(time).search(case, interrupt, &|limits, on_progress| {
                try_shrink_report(case, report, limits, on_progress)
            });
            let Some((shrunk, is_finished)) = found else { continue };
            if shrunk.runs == 0 && !is_finished && shrink::can_be_slow(case) {
                // The same run once more would only exceed the limit.
                let command =
                    format!("splitbrain shrink {}", shell_word(&original.to_string_lossy()));
                let noun = self.noun();
                self.say(|_, out| writeln!(out, "  {noun} {seed} is not shrunk; run: {command}"))?;
                continue;
            }
            let stop = || timer.is_long_over();
            let written = shrink::write(&path, &shrunk, &stop).and_then(|written| {
                shrink::explain_original(&original, case, report, &shrunk, &stop)?;
                Ok(written)
            });
            match written {
                Ok((folder, notes)) => {
                    self.shrunk.push((seed, shrunk, folder));
                    self.unfinished.extend((!is_finished).then_some(seed));
                    self.say(|run, out| run.print_last_shrunk(&notes, out))?;
                }
                Err(error) => self.write_error = Some(error),
            }
        }
        Ok(())
    }
}
