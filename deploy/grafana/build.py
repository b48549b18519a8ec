"""Builds the dashboards with Grafana's Foundation SDK (requirements.txt).

Usage: python3 build.py [FOLDER]. Without a folder, it replaces the files in dashboards/.

Queries of links and of the leader's view take the maximum over nodes: the reporting node changes with the leader.
"""

import json
import sys
from pathlib import Path

from grafana_foundation_sdk.builders import common, dashboard, prometheus, statetimeline, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import common as looks
from grafana_foundation_sdk.models import dashboard as model

SOURCE = model.DataSourceRef(type_val="prometheus", uid="${datasource}")
LINK, STREAM, NODE = 'link=~"$link"', 'stream=~"$stream"', 'node=~"$node"'
VERDICTS = [("ready", "green"), ("at risk", "orange"), ("not ready", "red")]


def filled(panel, title, description, queries):
    """Each query is a legend and an expression."""
    panel.title(title).description(description).datasource(SOURCE).span(12).height(8)
    for name, (legend, expression) in zip("ABCD", queries, strict=False):
        panel.with_target(prometheus.Dataquery().ref_id(name).expr(expression).legend_format(legend).range())
    return panel


def chart(title, unit, description, *queries):
    legend = common.VizLegendOptions().show_legend(True).display_mode(looks.LegendDisplayMode.LIST)
    tooltip = common.VizTooltipOptions().mode(looks.TooltipDisplayMode.MULTI).sort(looks.SortOrder.DESCENDING)
    panel = timeseries.Panel().unit(unit).min(0).legend(legend.placement(looks.LegendPlacement.BOTTOM)).tooltip(tooltip)
    return filled(panel, title, description, queries)


def timeline(title, states, description, *queries):
    """`states` are the word and the colour of the values 0, 1, and so on."""
    words = {str(value): model.ValueMappingResult(text=word, color=color) for value, (word, color) in enumerate(states)}
    panel = statetimeline.Panel().mappings([model.ValueMap(options=words)]).merge_values(True)
    # Colours by thresholds, the default, would merge values that have different words.
    panel.color_scheme(dashboard.FieldColor().mode(model.FieldColorModeId.FIXED).fixed_color("gray"))
    return filled(panel.legend(common.VizLegendOptions().show_legend(False)), title, description, queries)


def with_objective(title, figure, description):
    panel = chart(
        title, "s", description,
        ("{{link}}", f"max by (link) (causeway_link_{figure}_seconds{{{LINK}}})"),
        ("{{link}} objective", f"max by (link) (causeway_link_{figure}_objective_seconds{{{LINK}}})"),
    )
    dashed = model.DynamicConfigValue(id_val="custom.lineStyle", value={"fill": "dash", "dash": [10, 10]})
    return panel.override_by_query("B", [dashed])


def verdict(metric, labels):
    """The verdict as its place in VERDICTS."""
    def holds(word):
        return f'max by ({labels}) ({metric}{{{LINK},verdict="{word}"}})'

    return f"{holds('at_risk')} + 2 * {holds('not_ready')}"


def of_link(metric, legend="{{link}}"):
    return legend, f"max by (link) (causeway_link_{metric}{{{LINK}}})"


def links():
    of_streams = "sum by (stream) (rate(causeway_stream_written_messages_total[$__rate_interval]))"
    members = f"max by (link, stream) (causeway_link_stream_info{{{LINK}}})"
    crossing = "rate(causeway_cross_region_bytes_total[$__rate_interval])"
    groups = f"max by (link, group) (causeway_link_group_repeated_messages{{{LINK}}})"
    return [
        timeline("Readiness", VERDICTS, "Whether the standby could take over. A gap means unknown.",
                 ("{{link}}", verdict("causeway_link_readiness", "link"))),
        timeline("Checks", VERDICTS, "causeway link readiness LINK says why, and what to do.",
                 ("{{link}} {{check}}", verdict("causeway_link_check", "link, check"))),
        with_objective("RPO", "rpo", "Age of what would be lost with the primary. A gap means unknown."),
        with_objective("RTO", "rto", "Estimated time from a failover until the standby takes producers."),
        chart("Lag", "short", "Messages that the primary holds and the standby does not.", of_link("lag_messages")),
        chart("Copied messages", "ops", "From the primary to the standby, per second.",
              ("{{link}}", f"sum by (link) ({members} * on (stream) group_left {of_streams})")),
        chart("Consumed again after a failover", "short", "Messages by which offsets at the standby are behind.",
              of_link("repeated_messages", "{{link}}, all groups"),
              ("{{link}} {{group}}", f"topk(10, {groups})")),
        chart("Consumer groups", "short", "causeway link groups LINK names them.",
              of_link("groups", "{{link}}, all"), of_link("unsynced_groups", "{{link}}, not replicated")),
        chart("Settings that differ", "short", "causeway link drift LINK names them.", of_link("drift_settings")),
        chart("Streams by state", "short", "causeway link show LINK names them.",
              ("{{link}} {{state}}", f"max by (link, state) (causeway_link_streams{{{LINK}}}) > 0")),
        timeline("Primary", [("", "gray"), ("takes producers", "blue")], "Changes with a switchover or failover.",
                 ("{{link}} {{primary}}", f"max by (link, primary) (causeway_link_info{{{LINK}}})")),
        chart("Bytes between regions", "Bps", "Both directions, for all links. Empty if everything is in one region.",
              ("{{region}} {{purpose}}", f"sum by (region, purpose) ({crossing})")),
        chart("Age of the last check", "s", "Readiness, RTO and figures of consumer groups are this old.",
              of_link("check_age_seconds")),
    ]


def streams():
    def highest(combine, series):
        return "{{stream}}", f"topk(10, {combine} by (stream) ({series}))"

    def gauge(combine, metric):
        return highest(combine, f"causeway_{metric}{{{STREAM}}}")

    def rate(metric):
        return highest("sum", f"rate(causeway_{metric}_total{{{STREAM}}}[$__rate_interval])")

    def total(legend, metric):
        return legend, f"sum(rate(causeway_{metric}_total{{{STREAM}}}[$__rate_interval]))"

    ten = "The ten highest streams."
    return [
        chart("Queues by state", "short", "causeway status names the streams and the reasons.",
              ("{{state}}", f"sum by (state) (causeway_partition_state{{{STREAM}}}) > 0")),
        chart("RPO", "s", f"Age of what would be lost with the source. {ten}", gauge("max", "stream_rpo_seconds")),
        chart("Lag", "short", f"Messages that are not copied yet. {ten}", gauge("sum", "stream_lag_messages")),
        chart("Lag in time", "s", f"Of the queue that is furthest behind. {ten}", gauge("max", "stream_lag_seconds")),
        chart("Copied messages", "ops", ten, rate("stream_written_messages")),
        chart("Copied bytes", "Bps", ten, rate("stream_written_bytes")),
        chart("Messages left out", "ops", "Read and not copied.", total("filtered", "stream_filtered_messages"),
              total("passed the target before", "stream_looped_messages"),
              total("dead letters", "stream_dead_letters")),
        chart("Parked messages", "short", f"causeway stream dead-letters STREAM names them. {ten}",
              gauge("max", "stream_parked_messages")),
        chart("Verification", "ops", "Messages that were compared with their copies.",
              total("compared", "stream_verified_messages"), total("differ", "stream_differences")),
        chart("Incidents", "ops", "Each has an alert and a runbook.", total("gaps in the source", "source_gaps"),
              total("rewinds of the target", "rewinds"), total("late writes", "zombie_writes")),
    ]


def buses():
    # An event stream has no bus. Only the leader reports, so `max` joins the series of successive leaders.
    def highest(query):
        top = f"topk(10, max by (bus, rule, name) ({query}))"
        return "{{reader}}", f'label_join({top}, "reader", " ", "bus", "rule", "name")'

    def rate(metric, more=""):
        return f'rate(causeway_bus_{metric}_total{{name=~"$name"{more}}}[$__rate_interval])'

    ten = "The ten highest targets, sources and event streams."
    failed = rate("events", ',result=~"dead_letter|dropped|missing"')
    return [
        chart("States", "short", "causeway status names them and the reasons.",
              ("{{state}}", 'sum by (state) (causeway_bus_state{name=~"$name"}) > 0')),
        chart("Lag", "short", f"Events yet to read. {ten}", highest('causeway_bus_lag_events{name=~"$name"}')),
        chart("Delivered events", "ops", ten, highest(rate("events", ',result="delivered"'))),
        chart("Retries", "ops", ten, highest(rate("retries"))),
        chart("Events not delivered", "ops", "Given up, or gone before they were read.",
              ("{{result}}", f"sum by (result) ({failed})")),
        chart("Open dead letters", "short", f"causeway dead-letter list names them. {ten}",
              highest('causeway_bus_open_dead_letter_events{name=~"$name"}')),
    ]


def nodes():
    def gauge(metric):
        return "{{node}}", f"max by (node) (causeway_{metric}{{{NODE}}})"

    def rate(metric, legend="{{node}}"):
        return legend, f"sum by (node) (rate(causeway_{metric}_total{{{NODE}}}[$__rate_interval]))"

    barriers = f"sum by (node, le) (rate(causeway_barrier_seconds_bucket{{{NODE}}}[$__rate_interval]))"
    return [
        timeline("Leader", [("follows", "gray"), ("leads", "blue")], "A gap means no scrape.", gauge("raft_leader")),
        timeline("Lease", [("missing", "red"), ("held", "green")], "A node copies only with it.", gauge("lease_held")),
        chart("Owned queues", "short", "Source queues that each node copies.", gauge("owned_partitions")),
        chart("Copied messages", "ops", "Written by each node.", rate("stream_written_messages")),
        chart("Processor", "percentunit", "100% is one core.", rate("process_cpu_seconds")),
        chart("Memory", "bytes", "Resident memory of the process.", gauge("process_resident_memory_bytes")),
        chart("Disk latency", "s", "99th percentile of the time to make progress durable.",
              ("{{node}}", f"histogram_quantile(0.99, {barriers})")),
        chart("Log entries not applied", "short", "Committed, and not applied yet.", gauge("raft_apply_lag_entries")),
        chart("Errors", "ops", "Streams and queues that were blocked or stopped, by class of the error.",
              ("{{class}}", f"sum by (class) (rate(causeway_errors_total{{{NODE}}}[$__rate_interval]))")),
        chart("Relayed bytes", "Bps", "Between nodes of different regions, compressed.",
              rate("relay_sent_bytes", "{{node}} sent"), rate("relay_received_bytes", "{{node}} received")),
    ]


def build(name, label, series, panels):
    """`label` of `series` selects what the panels show."""
    everything = model.VariableOption(text="All", value="$__all")
    choice = dashboard.QueryVariable(label).label(label.title()).datasource(SOURCE)
    choice.query(f"label_values({series}, {label})").multi(True).include_all(True).all_value(".+").current(everything)
    choice.refresh(model.VariableRefresh.ON_TIME_RANGE_CHANGED).sort(model.VariableSort.ALPHABETICAL_ASC)
    others = dashboard.DashboardLink("Causeway").type(model.DashboardLinkType.DASHBOARDS).tags(["causeway"])
    others.keep_time(True)
    board = dashboard.Dashboard(f"Causeway {name}").uid(f"causeway-{name}").tags(["causeway"]).link(others)
    board.time("now-3h", "now").refresh("30s").tooltip(model.DashboardCursorSync.CROSSHAIR)
    board.with_variable(dashboard.DatasourceVariable("datasource").label("Prometheus").type("prometheus"))
    board.with_variable(choice)
    for number, panel in enumerate(panels, start=1):
        board.with_panel(panel.id(number))
    return json.dumps(board.build(), cls=JSONEncoder, indent=1, sort_keys=True) + "\n"


if __name__ == "__main__":
    folder = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).parent / "dashboards"
    (folder / "links.json").write_text(build("links", "link", "causeway_link_reporting", links()))
    (folder / "streams.json").write_text(build("streams", "stream", "causeway_inflight_bytes", streams()))
    (folder / "nodes.json").write_text(build("nodes", "node", "causeway_build_info", nodes()))
    (folder / "buses.json").write_text(build("buses", "name", "causeway_bus_state", buses()))
