package gantry.interop;

import com.alibaba.fastjson2.JSON;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.util.Map;

/** The line to the scenario: JSON lines go to standard output, and its answers come on standard input. */
final class Harness {
    private static final PrintStream OUT = System.out;
    private static final BufferedReader IN = new BufferedReader(new InputStreamReader(System.in));

    private Harness() {}

    /** Sends what the tests print to standard error, so that it can't be mistaken for a line of ours. */
    static void open() {
        System.setOut(System.err);
    }

    static synchronized void tell(Map<String, ?> row) {
        OUT.println(JSON.toJSONString(row));
        OUT.flush();
    }

    /** Asks the scenario to do something with a server, and waits for the result. */
    static synchronized String ask(String what, Map<String, ?> details) {
        tell(Map.of("ask", what, "details", details));
        try {
            String answer = IN.readLine();
            if (answer == null || !answer.startsWith("ok ")) throw new IllegalStateException(what + ": " + answer);
            return answer.substring("ok ".length());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
