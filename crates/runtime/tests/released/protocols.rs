//! Names in `roundelay::core` that the rest of the code has replaced by other terms.

use roundelay::core::{
    Context, Life, View,
    founding::{self, Founding, GroupId},
    multicast::Cut,
    node::{Event, GroupConfig, Message, Node, Timer},
    planted::{self, Bug},
    tokenring::Placement,
    view::{LINEAGE_VIEWS, LIVES_MAX, Lineage, Value},
};

fn items() {
    let _: (u64, usize, Life) = (LINEAGE_VIEWS, LIVES_MAX, Life(1));
    let _: fn(founding::Config) -> Founding = Founding::new;
    let _: fn(usize) -> Cut = Cut::founding;
    let _: fn(founding::Message) -> Message = Message::Founding;
    let _: fn(founding::Timer) -> Timer = Timer::Founding;
    let _: fn(founding::Event) -> Event = Event::Founding;
}

fn fields(config: &GroupConfig, value: &Value, group: GroupId) {
    let _: (&founding::Config, Option<Lineage>, u64) =
        (&config.founding, value.lineage, group.lineage);
}

fn contexts(cx: Context<'_, Node>, view: &View, old: &Placement) {
    let _: Placement = Placement::of(view, old, &[], view, &cx);
    let _: bool = cx.planting(None).has(Bug::NoClocks) && planted::ENABLED;
}
