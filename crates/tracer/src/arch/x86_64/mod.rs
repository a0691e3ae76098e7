pub(crate) mod cpuid;
