//! The users that nodes run as, and their way into the private run folder.

use runner::{Folder, RunPlan};
use sut::RunError;
use testbed::User;

/// Lets the users of the nodes pass through the run folder. Returns the one to start them as, if the
/// plan has `system.user` and assize runs as root.
///
/// # Errors
/// If that user cannot reach the run folder.
pub(crate) fn admit(plan: &RunPlan, folder: &Folder) -> Result<Option<User>, RunError> {
    if !testbed::is_root() {
        return Ok(None);
    }
    let Some(user) = plan.system.info().user.as_deref().and_then(User::find) else {
        // The plan may mention a user by chance, so a failure matters only if a node then fails.
        if let Err(error) = let_in(&mentioned_users(plan), folder) {
            log::debug!("the users that the plan mentions cannot enter the run folder: {error}");
        }
        return Ok(None);
    };
    let unavailable = |error| RunError::Unavailable(format!("nothing can be started as `{}`: {error}", user.name()));
    let_in(std::slice::from_ref(&user), folder).map_err(unavailable)?;
    match user.barred_by(folder.path()).map_err(unavailable)? {
        None => Ok(Some(user)),
        Some(barrier) => Err(RunError::Unavailable(format!(
            "`{}` (`system.user`) may not enter `{}`, in which its data would be; choose another place: `--runs /var/tmp/runs`",
            user.name(),
            barrier.display()
        ))),
    }
}

fn let_in(users: &[User], folder: &Folder) -> std::io::Result<()> {
    runner::folder::private_ancestors(folder.path()).try_for_each(|private| testbed::let_pass(private, users))
}

/// A node that starts as root may change its user by itself. Its commands or files then name that user,
/// as in `chown www-data {dir}`, `runuser -u postgres` or `setpriv --reuid=70`.
fn mentioned_users(plan: &RunPlan) -> Vec<User> {
    const BEFORE_USER_ID: [&str; 4] = ["chown", "-u", "--reuid", "--user"];
    let texts = plan.settings.only(&["system", "fixture"]).effective_plan().texts();
    let is_separator = |c: char| c.is_whitespace() || "=:;'\"".contains(c);
    let words = Vec::from_iter(texts.iter().flat_map(|(_, text)| text.split(is_separator)).filter(|it| !it.is_empty()));
    let has_id = |id: &str| words.windows(2).any(|pair| BEFORE_USER_ID.contains(&pair[0]) && pair[1] == id);
    let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let mentioned = accounts.lines().filter_map(|account| match Vec::from_iter(account.split(':'))[..] {
        [name, _, id, ..] if id != "0" && (words.contains(&name) || has_id(id)) => Some(name),
        _ => None,
    });
    mentioned.filter_map(User::find).collect()
}
