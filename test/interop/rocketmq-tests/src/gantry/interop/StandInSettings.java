package gantry.interop;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.function.BiConsumer;
import org.apache.rocketmq.common.MixAll;

/** The tests change settings by calling setters of a server's configuration. Here each such call becomes a request. */
final class StandInSettings {
    private static final Map<Object, Object> REAL_CONFIGS = new IdentityHashMap<>();
    private static final Deque<Callable<?>> UNDO = new ArrayDeque<>();

    private StandInSettings() {}

    /** Returns a configuration that behaves as the given one, and passes each change on, as name and value. */
    @SuppressWarnings("unchecked")
    static <T> T watched(T config, BiConsumer<String, String> change) {
        T watched = StandIns.of((Class<T>) config.getClass(), call -> {
            Method method = call.getMethod();
            if (!method.getName().startsWith("set")) return invoke(method, config, call.getArguments());
            String name = Character.toLowerCase(method.getName().charAt(3)) + method.getName().substring(4);
            var field = config.getClass().getDeclaredField(name);
            field.setAccessible(true);
            Object before = field.get(config);
            Object after = call.getArgument(0);
            if (Objects.equals(before, after)) return null;
            change.accept(name, String.valueOf(after));
            UNDO.push(() -> {
                change.accept(name, String.valueOf(before));
                return invoke(method, config, before);
            });
            return invoke(method, config, after);
        });
        REAL_CONFIGS.put(watched, config);
        return watched;
    }

    /** Returns the configuration behind a watched one, and any other as it is. */
    @SuppressWarnings("unchecked")
    static <T> T real(T config) {
        return (T) REAL_CONFIGS.getOrDefault(config, config);
    }

    /** Takes back all changes, so that no class of tests depends on those that ran before it. */
    static void restoreAll() throws Exception {
        while (!UNDO.isEmpty()) UNDO.pop().call();
    }

    /** Returns the settings that differ from RocketMQ's defaults. */
    static Map<String, String> given(Object config) throws ReflectiveOperationException {
        Properties defaults = MixAll.object2Properties(config.getClass().getConstructor().newInstance());
        Map<String, String> given = new HashMap<>();
        MixAll.object2Properties(config).forEach((name, value) -> {
            if (!value.equals(defaults.get(name))) given.put((String) name, (String) value);
        });
        return given;
    }

    private static Object invoke(Method method, Object config, Object... args) throws Exception {
        try {
            return method.invoke(config, args);
        } catch (InvocationTargetException error) {
            throw (Exception) error.getCause();
        }
    }
}
