package gantry.interop;

import java.util.Map;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.namesrv.NamesrvConfig;
import org.apache.rocketmq.namesrv.NamesrvController;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;
import org.mockito.stubbing.Answer;

/** What the tests get in place of servers in their own JVM: objects of the same classes that speak for outside ones. */
public final class StandIns {
    private static String namesrvAddress;

    private StandIns() {}

    public static NamesrvController namesrv() {
        String address = Harness.ask("startNamesrv", Map.of());
        namesrvAddress = address;
        NettyServerConfig server = new NettyServerConfig();
        server.setListenPort(portOf(address));
        NamesrvConfig config = StandInSettings.watched(new NamesrvConfig(),
            (name, value) -> Harness.ask("setInNamesrv", Map.of("name", name, "value", value)));
        return of(NamesrvController.class, call -> switch (call.getMethod().getName()) {
            case "getNettyServerConfig" -> server;
            case "getNamesrvConfig" -> config;
            default -> unsupported(call);
        });
    }

    public static BrokerController broker(MessageStoreConfig store, BrokerConfig broker) throws Exception {
        return of(BrokerController.class, new OutsideBroker(StandInSettings.real(store), StandInSettings.real(broker)));
    }

    /** Returns the port of the first broker's own proxy ("local"), or of one in front of all brokers ("cluster"). */
    public static int proxyPort(String mode) {
        // Java's proxy sets this property when it starts, and a consumer in the gRPC tests has no other address.
        System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, namesrvAddress);
        return portOf(Harness.ask("findProxy", Map.of("mode", mode)));
    }

    /** Makes an object of a class without running its constructor. All its methods go to `answer`. */
    static <T> T of(Class<T> type, Answer<?> answer) {
        return Mockito.mock(type, Mockito.withSettings().stubOnly().defaultAnswer(answer));
    }

    static Object unsupported(InvocationOnMock call) {
        throw new UnsupportedOperationException("no request does what " + call.getMethod() + " does");
    }

    private static int portOf(String address) {
        return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
    }
}
