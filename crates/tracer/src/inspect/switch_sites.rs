//! The instructions at which a [`ThreadOrder`] needs breakpoints.

use std::collections::{BTreeMap, BTreeSet};

use super::holds::FunctionId;
use super::symbols::Module;
use crate::arch::breakpoint;
use crate::scheduler::SwitchPlace;
use crate::thread_order::ThreadOrder;

pub(super) struct SwitchSites {
    pub options: ThreadOrder,
    /// Those that are below `options.limit`, with their passes so far.
    sites: BTreeMap<FunctionId, (SwitchPlace, u64)>,
}

impl SwitchSites {
    pub fn new(options: &ThreadOrder) -> SwitchSites {
        SwitchSites { options: options.clone(), sites: BTreeMap::new() }
    }

    /// Finds the sites in a module that has just been parsed from `data`.
    pub fn add_module(&mut self, index: usize, module: &mut Module, data: &[u8]) {
        let functions = BTreeSet::from_iter(self.options.functions.iter().flat_map(|name| module.named(name)));
        let mut places = BTreeMap::new();
        for function in functions.iter().map(|function| &module.functions[*function]) {
            places.insert(function.offset, SwitchPlace { name: module.show(function).into(), has_line: false });
        }
        for (offset, name) in module.add_go_lines(&functions, data, breakpoint::jump_targets) {
            places.insert(offset, SwitchPlace { name: name.into(), has_line: true });
        }
        for (offset, place) in places {
            self.sites.extend(module.find(offset).map(|function| (FunctionId { module: index, function }, (place, 0))));
        }
    }

    pub fn functions_in(&self, module: usize) -> impl Iterator<Item = usize> {
        self.sites.keys().filter(move |id| id.module == module).map(|id| id.function)
    }

    pub fn contains(&self, function: FunctionId) -> bool {
        self.sites.contains_key(&function)
    }

    /// Counts a pass, and returns its place if it is a switch point.
    pub fn pass(&mut self, function: FunctionId) -> Option<SwitchPlace> {
        let (place, passes) = self.sites.get_mut(&function)?;
        *passes += 1;
        if *passes < self.options.limit {
            return Some(place.clone());
        }
        self.sites.remove(&function).map(|(place, _)| place)
    }
}
