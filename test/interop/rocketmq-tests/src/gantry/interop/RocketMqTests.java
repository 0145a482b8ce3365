package gantry.interop;

import java.io.File;
import java.util.List;
import java.util.Map;
import java.util.jar.JarFile;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.Modifier;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.manipulation.Filter;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/**
 * Runs the integration tests of RocketMQ against servers outside this JVM, and reports each test in a JSON line. The
 * first argument is a regular expression that chooses classes; the others name tests to leave out, as Class.method.
 */
public final class RocketMqTests {
    private static final String TESTS = "org.apache.rocketmq.test.";
    private static final String STAND_INS = StandIns.class.getName();

    private RocketMqTests() {}

    public static void main(String[] args) throws Exception {
        Harness.open();
        replaceServers();
        List<String> leftOut = List.of(args).subList(1, args.length);
        for (String name : testClasses()) {
            if (!name.substring(TESTS.length()).matches(args[0])) continue;
            Class<?> tests = Class.forName(name, false, RocketMqTests.class.getClassLoader());
            JUnitCore junit = new JUnitCore();
            junit.addListener(new Reporter());
            junit.run(Request.aClass(tests).filterWith(new Without(leftOut)));
            StandInSettings.restoreAll();
        }
        // The tests leave clients running, whose threads would keep the JVM alive.
        Runtime.getRuntime().halt(0);
    }

    /** Changes the methods that start servers, before their classes are loaded. The tests themselves stay as they are. */
    private static void replaceServers() throws Exception {
        ClassPool pool = ClassPool.getDefault();
        CtClass base = pool.get(TESTS + "base.IntegrationTestBase");
        base.getDeclaredMethod("createAndStartNamesrv").setBody("return " + STAND_INS + ".namesrv();");
        CtClass[] configs = pool.get(new String[] {
            "org.apache.rocketmq.store.config.MessageStoreConfig", "org.apache.rocketmq.common.BrokerConfig"});
        base.getDeclaredMethod("createAndStartBroker", configs).setBody("return " + STAND_INS + ".broker($1, $2);");
        base.toClass();
        CtClass grpcBase = pool.get(TESTS + "grpc.v2.GrpcBaseIT");
        grpcBase.getDeclaredField("port").setModifiers(Modifier.PROTECTED);
        grpcBase.toClass();
        replaceProxy(pool.get(TESTS + "grpc.v2.LocalGrpcIT"), "local", "clean");
        replaceProxy(pool.get(TESTS + "grpc.v2.ClusterGrpcIT"), "cluster", "tearDown");
    }

    /** These classes start Java's proxy in the JVM. They are made to connect to the proxy under test instead. */
    private static void replaceProxy(CtClass tests, String mode, String cleanUp) throws Exception {
        tests.getDeclaredMethod("setUp").setBody("{ super.setUp();"
            + " port = " + STAND_INS + ".proxyPort(\"" + mode + "\");"
            + " org.apache.rocketmq.proxy.config.ConfigurationManager.getProxyConfig()"
            + ".setGrpcServerPort(Integer.valueOf(port));"
            + " blockingStub = createBlockingStub(createChannel(port));"
            + " stub = createStub(createChannel(port)); }");
        tests.getDeclaredMethod(cleanUp).setBody("shutdown();");
        tests.toClass();
    }

    /** Returns the classes whose names end in IT, without the base class of the gRPC tests, which has no tests. */
    private static List<String> testClasses() throws Exception {
        Class<?> known = Class.forName(TESTS + "base.BaseConf", false, RocketMqTests.class.getClassLoader());
        try (JarFile jar = new JarFile(new File(known.getProtectionDomain().getCodeSource().getLocation().toURI()))) {
            return jar.stream()
                .map(entry -> entry.getName().replace('/', '.'))
                .filter(name -> name.endsWith("IT.class") && !name.endsWith("GrpcBaseIT.class"))
                .map(name -> name.substring(0, name.length() - ".class".length()))
                .sorted()
                .toList();
        }
    }

    private static String nameOf(Description test) {
        String className = test.getClassName();
        String method = test.getMethodName();
        return className.substring(className.lastIndexOf('.') + 1) + (method == null ? "" : "." + method);
    }

    private static void report(Description test, String outcome, String reason) {
        Harness.tell(Map.of("test", nameOf(test), "outcome", outcome, "reason", reason));
    }

    /** Leaves out the named tests. A name without parameters stands for all runs of a test that has some. */
    private static final class Without extends Filter {
        private final List<String> names;

        Without(List<String> names) {
            this.names = names;
        }

        @Override
        public boolean shouldRun(Description test) {
            if (!test.isTest() || !names.contains(nameOf(test).replaceFirst("\\[.*", ""))) return true;
            report(test, "left out", "");
            return false;
        }

        @Override
        public String describe() {
            return "all but the tests that are left out";
        }
    }

    private static final class Reporter extends RunListener {
        private boolean hasOutcome;

        @Override
        public void testStarted(Description test) {
            hasOutcome = false;
        }

        @Override
        public void testFailure(Failure failure) {
            hasOutcome = true;
            // JUnit reports a class whose tests were all left out as a failure of the filter.
            if (failure.getDescription().getTestClass() == Filter.class) return;
            report(failure.getDescription(), "failed", failure.getTrimmedTrace());
        }

        @Override
        public void testAssumptionFailure(Failure failure) {
            hasOutcome = true;
            report(failure.getDescription(), "ignored", String.valueOf(failure.getMessage()));
        }

        @Override
        public void testIgnored(Description test) {
            report(test, "ignored", "RocketMQ has turned it off");
        }

        @Override
        public void testFinished(Description test) {
            if (!hasOutcome) report(test, "passed", "");
        }
    }
}
