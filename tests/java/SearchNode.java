import java.util.List;
import java.util.Map;
import org.opensearch.Version;
import org.opensearch.common.settings.Settings;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.plugins.PluginInfo;
import org.opensearch.transport.Netty4ModulePlugin;

/** SearchNode FOLDER HTTP_PORT TRANSPORT_PORT: OpenSearch from its jars, without the scripts of a distribution. */
final class SearchNode extends Node {
    private static final PluginInfo HTTP =
        new PluginInfo("netty", "", "1", Version.CURRENT, "25", Netty4ModulePlugin.class.getName(), List.of(), false);

    private SearchNode(Settings settings) {
        super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "test"), List.of(HTTP), true);
    }

    public static void main(String[] arguments) throws Exception {
        Settings.Builder settings = Settings.builder().put("path.home", arguments[0]).put("network.host", "127.0.0.1");
        settings.put("http.port", arguments[1]).put("transport.port", arguments[2]).put("discovery.type", "single-node");
        settings.put("http.max_content_length", "64kb").put("cluster.routing.allocation.disk.threshold_enabled", false);
        new SearchNode(settings.build()).start();
        Thread.currentThread().join();
    }
}
