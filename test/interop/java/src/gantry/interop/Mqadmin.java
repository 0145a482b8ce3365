package gantry.interop;

import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.regex.Pattern;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs commands of mqadmin in one process, one after the other. Each line of standard input is an object with the command's {@code words};
 * the row in answer has all that it printed. A command that never ends is interrupted once its output matches {@code until}.
 * With {@code apart}, standard error is not in the row's {@code output} but in its {@code errors}.
 */
final class Mqadmin extends MQAdminStartup {
    private static final long LIMIT_MS = 60_000;

    private Mqadmin() {
    }

    static void run() throws Exception {
        // Rows go to the real standard output, which is known from now on.
        Out.line(Out.row("ready", true));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JSONObject request = JSON.parseObject(line);
            String until = request.getString("until");
            long began = System.nanoTime();
            ByteArrayOutputStream errors = new ByteArrayOutputStream();
            String[] words = request.getList("words", String.class).toArray(new String[0]);
            String output = run(words, until == null ? null : Pattern.compile(until), request.getBooleanValue("apart") ? errors : null);
            Out.line(Out.row("output", output, "errors", errors.toString(StandardCharsets.UTF_8), "ms", (System.nanoTime() - began) / 1_000_000));
        }
    }

    private static String run(String[] words, Pattern until, ByteArrayOutputStream apart) throws InterruptedException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        PrintStream stream = new PrintStream(bytes, true, StandardCharsets.UTF_8);
        PrintStream console = System.out;
        PrintStream errors = System.err;
        System.setOut(stream);
        System.setErr(apart == null ? stream : new PrintStream(apart, true, StandardCharsets.UTF_8));
        // Some commands keep the client that they closed at their last run.
        SUB_COMMANDS.clear();
        Thread thread = new Thread(() -> MQAdminStartup.main(words), "mqadmin");
        thread.setUncaughtExceptionHandler((ignored, e) -> e.printStackTrace());
        thread.start();
        long end = System.currentTimeMillis() + LIMIT_MS;
        while (thread.isAlive()) {
            thread.join(20);
            // A client that closes waits up to 3 s for one of its threads to notice.
            if (isClosing(thread)) {
                thread.interrupt();
            }
            if (until != null && until.matcher(bytes.toString(StandardCharsets.UTF_8)).find() || System.currentTimeMillis() > end) {
                thread.interrupt();
                thread.join(LIMIT_MS);
                break;
            }
        }
        System.setOut(console);
        System.setErr(errors);
        return bytes.toString(StandardCharsets.UTF_8);
    }

    private static boolean isClosing(Thread thread) {
        return Arrays.stream(thread.getStackTrace())
            .anyMatch(frame -> frame.getClassName().endsWith(".ServiceThread") && frame.getMethodName().equals("shutdown"));
    }
}
