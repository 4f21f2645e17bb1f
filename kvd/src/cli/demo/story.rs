//! The names of the stories. Pure.

/// An incident that the shell plays and explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Story {
    SplitBrain,
    LostLeader,
    Minority,
    TornWrite,
    RollingRestart,
}

impl Story {
    pub(super) const ALL: [Story; 5] = [
        Story::SplitBrain,
        Story::LostLeader,
        Story::Minority,
        Story::TornWrite,
        Story::RollingRestart,
    ];

    /// What users call it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Story::SplitBrain => "split-brain",
            Story::LostLeader => "lost-leader",
            Story::Minority => "minority",
            Story::TornWrite => "torn-write",
            Story::RollingRestart => "rolling-restart",
        }
    }

    /// All names, for a message.
    pub(super) fn names() -> String {
        Story::ALL.map(Story::name).join(", ")
    }

    /// The story of this name. The error is shown to the user.
    pub(super) fn parse(name: &str) -> Result<Story, String> {
        let mut all = Story::ALL.into_iter();
        let found = all.find(|story| story.name() == name);
        found.ok_or_else(|| format!("no story is called {name}; there are {}", Story::names()))
    }
}
