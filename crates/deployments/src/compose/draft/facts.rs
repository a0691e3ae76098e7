//! Collects what the files say about each service, and which services use which.

use std::collections::BTreeSet;

use sut::outside::HostReference;
use sut::words::Words;

use super::build_stage::BuildStage;
use super::command::{ServiceCommand, joined};
use super::images::{Image, Purpose, image_name};
use super::ports::ClientPort;
use super::references;
use crate::compose::isolation::violations;
use crate::compose::project::ComposeProject;
use crate::compose::service::{ComposeService, items, texts};

/// The names of stores whose images are unknown.
const STORE_NAMES: &str = "db database cache broker mq";

/// The evidence from which a service gets its role.
pub(super) struct ServiceFacts<'a> {
    pub name: &'a str,
    pub service: &'a ComposeService,
    /// The words of its name in the file.
    pub words: Words,
    pub stage: BuildStage,
    pub command: ServiceCommand,
    pub product: Option<&'static Image>,
    pub port: Option<ClientPort>,
    /// The services whose addresses it has.
    pub dials: BTreeSet<&'a str>,
    /// Why a run would refuse it.
    pub violations: Vec<String>,
}

impl<'a> ServiceFacts<'a> {
    pub fn collect(project: &'a ComposeProject) -> Vec<ServiceFacts<'a>> {
        let mut all = Vec::from_iter(project.services.keys().map(|name| ServiceFacts::new(project, name)));
        let references = Vec::from_iter(all.iter().map(ServiceFacts::references));
        for (index, (name, service)) in project.services.iter().enumerate() {
            let hosts = host_names(service);
            let mut dialed = Vec::new();
            for (user, references) in all.iter_mut().zip(&references) {
                let is_other = user.service.written_as != service.written_as;
                for reference in references.iter().filter(|it| is_other && hosts.contains(&it.host.as_str())) {
                    user.dials.insert(name.as_str());
                    dialed.extend(reference.port);
                }
            }
            all[index].port = ClientPort::find(&all[index], &dialed);
        }
        all
    }

    fn new(project: &'a ComposeProject, name: &'a str) -> ServiceFacts<'a> {
        let service = &project.services[name];
        let stage = BuildStage::from_build(&service.spec["build"]);
        let command = ServiceCommand::new(&service.spec, &stage);
        ServiceFacts {
            name,
            service,
            words: Words::new(&service.written_as),
            product: Image::of(service, &stage, &command),
            stage,
            command,
            port: None,
            dials: BTreeSet::new(),
            violations: violations(project, service),
        }
    }

    fn references(&self) -> Vec<HostReference> {
        let mut found = references::in_variables(self.service);
        found.extend(HostReference::all_in(&self.command.text));
        if self.purpose() == Some(Purpose::Proxy) {
            found.extend(references::in_configuration(self.service));
        }
        found
    }

    pub fn purpose(&self) -> Option<Purpose> {
        self.product.map(|product| product.purpose)
    }

    pub fn is_store(&self) -> bool {
        self.product.map_or_else(|| self.words.all_in(STORE_NAMES), Image::is_store)
    }

    pub fn is_built(&self) -> bool {
        self.service.spec["build"].is_object()
    }

    /// Whether it has a port on the host, or a route in Traefik or nginx-proxy.
    pub fn is_published(&self) -> bool {
        let spec = &self.service.spec;
        let mut labels = spec["labels"].as_object().into_iter().flatten();
        !items(&spec["ports"]).is_empty()
            || labels.any(|(name, _)| name.starts_with("traefik.") && name.ends_with(".rule"))
            || spec["environment"]["VIRTUAL_HOST"].is_string()
    }

    pub fn certain_port(&self) -> Option<u16> {
        self.port.filter(|port| !port.is_guess).map(|port| port.number)
    }

    /// The command of its healthcheck, unless that is switched off.
    pub fn healthcheck(&self) -> Option<String> {
        let check = &self.service.spec["healthcheck"];
        let test = joined(&check["test"]);
        (check["disable"] != true && !test.is_empty() && test != "NONE").then_some(test)
    }

    /// The words of its image's name, without owner and tag.
    pub fn image(&self) -> Words {
        Words::new(image_name(self.service.spec["image"].as_str().unwrap_or_default()))
    }

    /// All words of its image, and of the one that it is built on.
    pub fn image_with_tag(&self) -> Words {
        Words::new(&format!("{} {}", joined(&self.service.spec["image"]), self.stage.base_image))
    }

    pub fn depends_on(&self, other: &ServiceFacts<'_>) -> bool {
        let spec = &self.service.spec;
        let mut listed = texts(&spec["links"]).chain(texts(&spec["depends_on"]));
        spec["depends_on"].get(other.name).is_some() || listed.any(|link| link.split(':').next() == Some(other.name))
    }

    pub fn uses(&self, other: &ServiceFacts<'_>) -> bool {
        self.depends_on(other) || self.dials.contains(other.name)
    }
}

pub(crate) fn host_names(service: &ComposeService) -> Vec<&str> {
    let mut names = vec![service.written_as.as_str()];
    names.extend(service.aliases.iter().map(String::as_str));
    names.extend(service.spec["hostname"].as_str());
    for network in service.networks() {
        names.extend(texts(&service.spec["networks"][network]["aliases"]));
    }
    names
}
