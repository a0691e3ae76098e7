//! The options with which the caller of a run saves work, or asks for more.

/// What a run measures, keeps and shows beside its verdict. The caller decides that, and not the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunOptions {
    /// Whether a run that passes gets `report.html` and `junit.xml`.
    pub writes_pages_of_pass: bool,
    /// Whether the calls and the nodes' threads are measured even if no objective needs them.
    pub looks_for_bottleneck: bool,
    /// Whether the files of containers are kept even if no check reads them.
    pub keeps_container_files: bool,
    /// Whether the versions of the programs are recorded, for a failure that may be saved.
    pub records_programs: bool,
    /// Whether each step of the work on an image is a phase, for a status line that shows no notes.
    pub shows_image_steps: bool,
    /// Whether an error that virtual time may have caused suggests `--real-time`.
    pub suggests_real_time: bool,
}

impl RunOptions {
    /// For the runs of a search, which looks only for failures and removes the runs that pass.
    pub const OF_SEARCH: RunOptions = RunOptions {
        writes_pages_of_pass: false,
        looks_for_bottleneck: false,
        keeps_container_files: false,
        records_programs: true,
        shows_image_steps: true,
        suggests_real_time: true,
    };
}

impl Default for RunOptions {
    fn default() -> RunOptions {
        RunOptions {
            writes_pages_of_pass: true,
            looks_for_bottleneck: true,
            keeps_container_files: true,
            records_programs: false,
            shows_image_steps: false,
            suggests_real_time: false,
        }
    }
}
