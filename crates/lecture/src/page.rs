//! The files of the page, as a program serves them. Browsers run them unchanged.

/// The content type and the text of the file at this path.
///
/// The page sends its requests to `POST /api/lecture`. If its address names no run, it shows the one that
/// `GET /api/lecture` names.
pub fn file(path: &str) -> Option<(&'static str, &'static str)> {
    FILES.iter().find(|(name, ..)| *name == path).map(|&(_, kind, text)| (kind, text))
}

const SCRIPT: &str = "text/javascript; charset=utf-8";

const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("../page/index.html")),
    ("/style.css", "text/css; charset=utf-8", include_str!("../page/style.css")),
    ("/icon.svg", "image/svg+xml", include_str!("../page/icon.svg")),
    ("/main.js", SCRIPT, include_str!("../page/main.js")),
    ("/actions.js", SCRIPT, include_str!("../page/actions.js")),
    ("/dom.js", SCRIPT, include_str!("../page/dom.js")),
    ("/geometry.js", SCRIPT, include_str!("../page/geometry.js")),
    ("/link.js", SCRIPT, include_str!("../page/link.js")),
    ("/menu.js", SCRIPT, include_str!("../page/menu.js")),
    ("/moment.js", SCRIPT, include_str!("../page/moment.js")),
    ("/panels.js", SCRIPT, include_str!("../page/panels.js")),
    ("/picture.js", SCRIPT, include_str!("../page/picture.js")),
    ("/player.js", SCRIPT, include_str!("../page/player.js")),
    ("/scene.js", SCRIPT, include_str!("../page/scene.js")),
    ("/show.js", SCRIPT, include_str!("../page/show.js")),
    // The folder has an engine of the same name that runs WebAssembly.
    ("/engine.js", SCRIPT, include_str!("../server/engine.js")),
];
