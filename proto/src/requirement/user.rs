//! Says what users need, and secrets and configs, which also hold Weft's own credentials.

use crate::feature::Feature;
use crate::object::{
    Data, MessageFormat, Receiver, ReceiverOptions, SecretOrConfig, User, UserSession,
};
use crate::requirement::task_spec::compose_option;
use crate::requirement::{Part, Requirement, Requirements, Requires, is_plain_name};
use crate::template::{Template, TemplateContext};

impl Requires for User {
    fn requires(&self, found: &mut Requirements) {
        let Self {
            meta: _,
            id: _,
            name: _,
            role: _,
            stack,
            certificate_ttl: _,
            key: _,
            expires: _,
            issuer: _,
            allow,
            password,
            sessions,
            rule,
        } = self;
        if let Some(stack) = stack.as_ref().filter(|it| !is_plain_name(it.as_str())) {
            found.add(Requirement::of(Feature::Names).naming(Part::StackName(stack.clone())));
        }
        found.add_if(
            allow.iter().any(|allowance| !allowance.node_access().is_none()),
            Requirement::of(Feature::NodeAccess).naming(Part::NodeAccessAllowance),
        );
        found.add_if(
            !allow.is_empty(),
            Requirement::of(Feature::StrictAccess).naming(Part::Allowance),
        );
        found
            .add_if(password.is_some(), Requirement::of(Feature::Passwords).naming(Part::Password));
        found.add_if(rule.is_some(), Feature::Issuers);
        for UserSession { secret: _, started: _, expires: _, holder } in sessions {
            found.add(if holder.is_some() { Feature::Issuers } else { Feature::Passwords });
        }
    }
}

impl Requires for SecretOrConfig {
    fn requires(&self, found: &mut Requirements) {
        let Self { meta: _, id: _, kind, spec, versions, acme, receiver, issuer, grant } = self;
        // An older manager would take these four for secrets of users, and expose them.
        found.add_if(acme.is_some(), Feature::HttpRouting);
        receiver.requires(found);
        found.add_if(issuer.is_some(), Feature::Issuers);
        found.add_if(grant.is_some(), Feature::RefreshTokens);
        // An older agent would pull without it, and an older manager would not send it.
        found.add_if(
            self.is_scoped_login(),
            Requirement::of(Feature::ScopedLogins).naming(Part::Login),
        );
        if spec.template && versions.values().any(|version| is_template_program(&version.data)) {
            found.add(compose_option(format!("the template in {kind} {}", spec.name)));
        }
    }
}

/// Checks whether the data is a template that older releases cannot expand.
fn is_template_program(data: &Data) -> bool {
    str::from_utf8(data.bytes()).is_ok_and(|text| Template::is_program(text, TemplateContext::Data))
}

impl Requires for Receiver {
    fn requires(&self, found: &mut Requirements) {
        use MessageFormat::{Email, Teams, Telegram};
        let Self {
            name: _,
            format,
            stack: _,
            heartbeat: _,
            delay: _,
            options,
            open: _,
            outbox: _,
            failure: _,
        } = self;
        found.add(Feature::Notifications);
        found.add_if(matches!(format, Telegram | Teams | Email), Feature::ReceiverOptions);
        found.add_if(*options != ReceiverOptions::default(), Feature::ReceiverOptions);
    }
}
