//! Notices that the steps of a user are led to one and the same page instead of their own, as to a login form.
//!
//! A single such step is usual, such as a logout. So the runner judges them only if nearly all answers are like that.

use super::redirect::StepRequest;

/// The state of one user.
#[derive(Default)]
pub(super) struct Diversions {
    /// The path that the current step has asked for, and whether with `GET`. Set by a temporary redirect.
    asked: Option<(String, bool)>,
    /// Where a `GET` was first led. A `POST` that leads to another page proves nothing, since most forms do that.
    page: Option<String>,
    /// Set if the last step has ended on that page.
    description: Option<String>,
}

impl Diversions {
    /// Records that this request was redirected.
    pub(super) fn follow(&mut self, request: &StepRequest, status: u16) {
        if matches!(status, 302 | 303 | 307) && self.asked.is_none() {
            self.asked = Some((path_of(request).into(), request.method == "GET"));
        }
    }

    /// Records the last request of a step.
    pub(super) fn arrive(&mut self, request: &StepRequest, step_name: impl FnOnce() -> String) {
        let Some((asked, is_get)) = self.asked.take() else { return };
        let reached = path_of(request);
        // It is the same page on another node, in a language, or with a slash at its end.
        if reached.contains(&asked) {
            return;
        }
        if is_get {
            self.page.get_or_insert_with(|| reached.into());
        }
        // The path may hold a secret, so it is not named.
        let is_same_page = self.page.as_deref() == Some(reached);
        self.description = is_same_page.then(|| format!("`{}` was led to another page", step_name()));
    }

    pub(super) fn take_description(&mut self) -> Option<String> {
        self.description.take()
    }
}

fn path_of(request: &StepRequest) -> &str {
    request.path.split('?').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is its method, its path, a status, and the path where it ends. Returns how many were diverted.
    fn diverted(steps: &[&str]) -> usize {
        let mut diversions = Diversions::default();
        let is_diverted = |step: &&&str| {
            let [method, path, status, end] = step.split(' ').collect::<Vec<_>>()[..] else { panic!("{step}") };
            diversions.follow(&StepRequest::first([method, path, "", ""], ""), status.parse().unwrap());
            diversions.arrive(&StepRequest::first(["GET", end, "", ""], ""), String::new);
            diversions.take_description().is_some()
        };
        steps.iter().filter(is_diverted).count()
    }

    #[test]
    fn only_steps_that_keep_ending_on_one_other_page_count() {
        assert_eq!(diverted(&["GET /a 302 /login?next=/a", "GET /b 307 /login?next=/b", "POST /c 303 /login"]), 3);
        assert_eq!(diverted(&["POST /add 302 /cart", "POST /remove 303 /cart"]), 0, "forms");
        assert_eq!(diverted(&["GET /old 301 /new", "GET /old 308 /new"]), 0, "the page has moved");
        assert_eq!(diverted(&["GET /shop 302 /en/shop/", "GET / 302 /home", "GET /k?a=1 307 /k?a=1"]), 0);
        assert_eq!(diverted(&["GET /s/1 302 /one", "GET /s/2 302 /two", "GET /s/3 302 /three"]), 1, "short links");
    }
}
