//! Files and folders: their names, their descriptors, and reads that expect corruption.

pub(crate) mod blocks;
pub(crate) mod descriptors;
pub(crate) mod folder_turn;
pub(crate) mod folders;
pub(crate) mod layout;
pub(crate) mod pace;
pub(crate) mod parallel;
pub(crate) mod permits;
pub(crate) mod reading;
pub(crate) mod side_files;
