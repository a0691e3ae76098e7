pub(crate) mod watchdog;
