package gantry.interop;

import java.util.Map;
import org.apache.rocketmq.broker.offset.ConsumerOffsetManager;
import org.apache.rocketmq.broker.out.BrokerOuterAPI;
import org.apache.rocketmq.broker.subscription.SubscriptionGroupManager;
import org.apache.rocketmq.broker.topic.TopicConfigManager;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.admin.OffsetWrapper;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.mockito.invocation.InvocationOnMock;
import org.mockito.stubbing.Answer;

/** Has the scenario start a broker, and answers the calls of a BrokerController with requests to that broker. */
final class OutsideBroker implements Answer<Object> {
    private static final long TIMEOUT_MS = 30_000;
    private static DefaultMQAdminExt admin;

    private final String name;
    private final String address;
    private final BrokerConfig brokerConfig;
    private final MessageStoreConfig storeConfig;
    private final MQClientAPIImpl api;
    private boolean isStopped;

    OutsideBroker(MessageStoreConfig store, BrokerConfig broker) throws Exception {
        Map<String, String> settings = StandInSettings.given(store);
        settings.putAll(StandInSettings.given(broker));
        name = broker.getBrokerName();
        settings.put("brokerName", name);
        settings.put("brokerClusterName", broker.getBrokerClusterName());
        address = Harness.ask("startBroker", settings);
        brokerConfig = StandInSettings.watched(broker, this::set);
        storeConfig = StandInSettings.watched(store, this::set);
        startAdmin(broker.getNamesrvAddr());
        api = admin.getDefaultMQAdminExtImpl().getMqClientInstance().getMQClientAPIImpl();
    }

    private static void startAdmin(String namesrvAddress) throws MQClientException {
        if (admin != null) return;
        admin = new DefaultMQAdminExt(TIMEOUT_MS);
        admin.setInstanceName("stand-ins");
        admin.setNamesrvAddr(namesrvAddress);
        admin.start();
    }

    @Override
    public Object answer(InvocationOnMock call) {
        return switch (call.getMethod().getName()) {
            case "getBrokerAddr" -> address;
            case "getBrokerConfig" -> brokerConfig;
            case "getMessageStoreConfig" -> storeConfig;
            case "getMessageStore" -> StandIns.of(DefaultMessageStore.class, this::store);
            case "getTopicConfigManager" -> StandIns.of(TopicConfigManager.class, this::topics);
            case "getSubscriptionGroupManager" -> StandIns.of(SubscriptionGroupManager.class, this::groups);
            case "getConsumerOffsetManager" -> StandIns.of(ConsumerOffsetManager.class, this::offsets);
            // The tests only make it fetch the list of brokers early, which a broker also does by itself.
            case "getBrokerOuterAPI" -> StandIns.of(BrokerOuterAPI.class, ignored -> null);
            // A broker registers whenever this setting is updated, even to the value that it has.
            case "registerBrokerAll" -> set("brokerPermission", String.valueOf(brokerConfig.getBrokerPermission()));
            case "shutdown" -> stop();
            default -> StandIns.unsupported(call);
        };
    }

    /** This and the next method return null, which stands for the result of a void method. */
    private Object set(String setting, String value) {
        // A stopped broker gets its settings when the tests start it again.
        if (!isStopped) Harness.ask("setInBroker", Map.of("brokerName", name, "name", setting, "value", value));
        return null;
    }

    private Object stop() {
        isStopped = true;
        Harness.ask("stopBroker", Map.of("brokerName", name));
        return null;
    }

    private Object store(InvocationOnMock call) throws Exception {
        return switch (call.getMethod().getName()) {
            case "dispatchBehindBytes" ->
                Long.valueOf(api.getBrokerRuntimeInfo(address, TIMEOUT_MS).getTable().get("dispatchBehindBytes"));
            case "getMinOffsetInQueue" -> api.getMinOffset(address, queue(call, 0), TIMEOUT_MS);
            case "getMaxOffsetInQueue" -> api.getMaxOffset(address, queue(call, 0), TIMEOUT_MS);
            default -> StandIns.unsupported(call);
        };
    }

    private Object topics(InvocationOnMock call) throws Exception {
        switch (call.getMethod().getName()) {
            case "getTopicConfigTable":
                return admin.getAllTopicConfig(address, TIMEOUT_MS).getTopicConfigTable();
            case "updateTopicConfig":
                admin.createAndUpdateTopicConfig(address, call.getArgument(0));
                return null;
            default:
                return StandIns.unsupported(call);
        }
    }

    private Object groups(InvocationOnMock call) throws Exception {
        switch (call.getMethod().getName()) {
            case "findSubscriptionGroupConfig":
                return api.getSubscriptionGroupConfig(address, call.getArgument(0), TIMEOUT_MS);
            case "updateSubscriptionGroupConfig":
                admin.createAndUpdateSubscriptionGroupConfig(address, call.getArgument(0));
                return null;
            default:
                return StandIns.unsupported(call);
        }
    }

    private Object offsets(InvocationOnMock call) throws Exception {
        return switch (call.getMethod().getName()) {
            case "queryOffset" -> progress(call).getConsumerOffset();
            case "queryPullOffset" -> progress(call).getPullOffset();
            default -> StandIns.unsupported(call);
        };
    }

    /** The arguments of the call are a group, a topic and a queue id. */
    private OffsetWrapper progress(InvocationOnMock call) throws Exception {
        MessageQueue queue = queue(call, 1);
        String group = call.getArgument(0);
        return api.getConsumeStats(address, group, queue.getTopic(), TIMEOUT_MS).getOffsetTable().get(queue);
    }

    /** Returns the queue that a call names by a topic and, in the next argument, a queue id. */
    private MessageQueue queue(InvocationOnMock call, int topicAt) {
        return new MessageQueue(call.getArgument(topicAt), name, call.<Integer>getArgument(topicAt + 1));
    }
}
