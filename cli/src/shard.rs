//! Parses the value of `--shard`: a part of a campaign.

use splitbrain::campaign::Shard;

/// Parses a part, such as `3/64`. If a scheduler such as Slurm runs this process as one of several
/// numbered jobs, `auto` and `auto/64` select the part with the number of the job.
pub(super) fn parse_shard(text: &str) -> Result<Shard, String> {
    const EXPECTED: &str = "expected the number of a part and the number of parts, as in 3/64";
    let number = |text: &str| text.trim().parse::<u64>().map_err(|_| EXPECTED.to_owned());
    let (part, count) = match text.split_once('/') {
        Some((part, count)) => (part, Some(number(count)?)),
        None => (text, None),
    };
    let (part, count) = match (part, count) {
        ("auto", count) => shard_of_job(count, &|name| std::env::var(name).ok()?.parse().ok())?,
        (part, Some(count)) => (number(part)?, count),
        (_, None) => return Err(EXPECTED.to_owned()),
    };
    Shard::new(part, count).ok_or_else(|| format!("there is no part {part} of {count}: {EXPECTED}"))
}

/// Returns the number of this job, from 1, and the number of jobs.
fn shard_of_job(
    count: Option<u64>,
    variable: &dyn Fn(&str) -> Option<u64>,
) -> Result<(u64, u64), String> {
    if let Some(task) = variable("SLURM_ARRAY_TASK_ID") {
        return shard_of_slurm_task(task, count, variable);
    }
    let kubernetes = || Some((variable("JOB_COMPLETION_INDEX")? + 1, count));
    let gitlab = || Some((variable("CI_NODE_INDEX")?, count.or_else(|| variable("CI_NODE_TOTAL"))));
    match kubernetes().or_else(gitlab) {
        Some((number, Some(count))) => Ok((number, count)),
        Some((_, None)) => {
            Err("the environment does not contain the number of jobs: use auto/N for N jobs"
                .to_owned())
        }
        None => Err("the environment does not contain the number of this job: expected \
                     SLURM_ARRAY_TASK_ID, JOB_COMPLETION_INDEX or CI_NODE_INDEX"
            .to_owned()),
    }
}

/// Returns the part that a Slurm task runs, and the number of parts.
///
/// Slurm describes only the array of this task. If the array covers the whole campaign, the
/// position of the task selects the part. If it only repeats lost parts, as `--array=5` does, the
/// ID of the task is the number of the part. Without `count`, the variables cannot tell these cases
/// apart, so only a range that starts at 0 or 1 counts as a whole campaign.
fn shard_of_slurm_task(
    task: u64,
    count: Option<u64>,
    variable: &dyn Fn(&str) -> Option<u64>,
) -> Result<(u64, u64), String> {
    let first = variable("SLURM_ARRAY_TASK_MIN").unwrap_or(0);
    // In an array such as `0-14:2`, the numbers of the tasks have gaps.
    let step = variable("SLURM_ARRAY_TASK_STEP").unwrap_or(1).max(1);
    let position = |task: u64| (task.saturating_sub(first) / step).saturating_add(1);
    // In a range, the position of the last task equals the number of tasks. `1,2,7` is no range.
    let last = variable("SLURM_ARRAY_TASK_MAX");
    let is_range = |tasks: &u64| last.is_none_or(|last| position(last) == *tasks);
    let tasks = variable("SLURM_ARRAY_TASK_COUNT");
    match (count, tasks.filter(is_range)) {
        (Some(count), range) if tasks.is_none() || range == Some(count) => {
            Ok((position(task), count))
        }
        (Some(count), _) if (1..=count).contains(&task) => Ok((task, count)),
        (Some(count), _) => Err(format!(
            "this Slurm array has only some of the parts, and task {task} is not the number of a \
             part: expected tasks from 1 to {count}"
        )),
        (None, Some(tasks)) if first <= 1 => Ok((position(task), tasks)),
        (None, _) => Err("this Slurm array may have only some of the parts: use auto/N for a \
                          campaign with N parts"
            .to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Source: `man sbatch`, section "Output environment variables". `SLURM_ARRAY_TASK_MIN`, `_MAX`
    /// and `_COUNT` describe only the array of this job, not earlier arrays.
    #[test]
    fn a_slurm_array_of_lost_tasks_repeats_only_their_parts() {
        let part = |task, array: &[u64], count| {
            let value = |name: &str| match name.strip_prefix("SLURM_ARRAY_TASK_")? {
                "ID" => Some(task),
                "MIN" => array.first().copied(),
                "MAX" => array.last().copied(),
                "COUNT" => Some(array.len() as u64),
                _ => None,
            };
            shard_of_job(count, &value)
        };
        for array in [&[5][..], &[5, 6], &[1, 5, 9]] {
            assert_eq!(part(5, array, Some(64)), Ok((5, 64)), "{array:?}");
            assert!(part(5, array, None).unwrap_err().contains("auto/N"), "{array:?}");
        }
        // A script that submits `--array=1-$N` also works with one task.
        assert_eq!(part(1, &[1], None), Ok((1, 1)));
        assert_eq!(part(0, &[0], None), Ok((1, 1)));
        assert_eq!(part(1, &[1], Some(64)), Ok((1, 64)));
        assert!(part(0, &[0], Some(64)).unwrap_err().contains("from 1 to 64"));
        for count in [None, Some(3)] {
            assert_eq!(part(2, &[1, 2, 3], count), Ok((2, 3)));
            assert_eq!(part(2, &[0, 1, 2], count), Ok((3, 3)));
        }
    }

    #[test]
    fn the_number_of_a_job_selects_its_part() {
        let part = |variables: &[(&str, u64)], count| {
            let value = |name: &str| Some(variables.iter().find(|(known, _)| *known == name)?.1);
            shard_of_job(count, &value)
        };
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", 7),
            ("SLURM_ARRAY_TASK_MIN", 5),
            ("SLURM_ARRAY_TASK_COUNT", 8),
        ];
        assert_eq!(part(&slurm, Some(8)), Ok((3, 8)));
        let with_step = [&slurm[..], &[("SLURM_ARRAY_TASK_STEP", 2)]].concat();
        assert_eq!(part(&with_step, Some(8)), Ok((2, 8)));
        assert_eq!(part(&[("JOB_COMPLETION_INDEX", 0)], Some(64)), Ok((1, 64)));
        assert_eq!(part(&[("CI_NODE_INDEX", 2), ("CI_NODE_TOTAL", 4)], None), Ok((2, 4)));
        assert!(part(&[("JOB_COMPLETION_INDEX", 0)], None).unwrap_err().contains("auto/N"));
        assert!(part(&[], Some(3)).unwrap_err().contains("the number of this job"));
        assert!(parse_shard("3/64").is_ok());
        for wrong in ["3", "0/4", "5/4", "a/b", "1/0"] {
            assert!(parse_shard(wrong).unwrap_err().contains("as in 3/64"), "{wrong}");
        }
    }
}
