import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.PrintStream;
import java.lang.reflect.Field;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/**
 * Runs one program after another, so that each finds its code loaded and compiled. See tests/src/jvm/pool.rs.
 *
 * <p>Its argument is its folder. Each connection to the socket there is one program, in lines:
 *
 * <pre>
 * from the test  a count, then so many lines: input file, output file, -DNAME=VALUE..., main class, argument...
 * to the test    "returned", when the main method has returned
 * from the test  "end": the program's shutdown hooks run, and this JVM is idle again
 * </pre>
 *
 * <p>The process ends when a program fails, a test leaves without "end", or the folder is removed.
 */
public final class Resident {
    /** Servers leave some threads behind. A JVM with more than these is not used again. */
    private static final int MOST_THREADS = 60;

    private static final PrintStream OWN_ERRORS = System.err;

    private static volatile boolean resident;

    private Resident() {
    }

    public static void main(String[] args) {
        resident = true;
        Path socket = Path.of(args[0], "socket");
        try (ServerSocketChannel server = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
            server.bind(UnixDomainSocketAddress.of(socket));
            new Thread(() -> haltWithout(socket)).start();
            while (true) {
                // After a failure it stays open until the stack trace is printed, which the test then reads.
                SocketChannel test = server.accept();
                serve(test);
                test.close();
                if (!threadsEnd()) {
                    throw new IllegalStateException(Thread.activeCount() + " threads are left");
                }
                if (lacksDirectMemory()) {
                    throw new IllegalStateException("half of the direct memory is still in use");
                }
                Files.createFile(socket.resolveSibling("idle"));
            }
        } catch (Throwable failure) {
            fail(failure);
        }
    }

    private static void fail(Throwable failure) {
        failure.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    /** The last statement of a program that may run here, in place of System.exit. */
    static void exit(int code) {
        if (code != 0 || !resident) {
            System.exit(code);
        }
    }

    private static void serve(SocketChannel test) throws Exception {
        BufferedReader requests = new BufferedReader(Channels.newReader(test, StandardCharsets.UTF_8));
        PrintStream replies = new PrintStream(Channels.newOutputStream(test), true);
        List<String> lines = new ArrayList<>();
        for (int left = Integer.parseInt(requests.readLine()); left > 0; left--) {
            lines.add(requests.readLine());
        }
        Properties properties = (Properties) System.getProperties().clone();
        InputStream input = new FileInputStream(lines.remove(0));
        PrintStream output = new PrintStream(new FileOutputStream(lines.remove(0), true), true, StandardCharsets.UTF_8);
        System.setIn(input);
        System.setOut(output);
        System.setErr(output);
        while (lines.get(0).startsWith("-D")) {
            String[] property = lines.remove(0).substring(2).split("=", 2);
            System.setProperty(property[0], property[1]);
        }
        Class<?> program = Class.forName(lines.remove(0));
        program.getMethod("main", String[].class).invoke(null, (Object) lines.toArray(String[]::new));
        replies.println("returned");

        if (!"end".equals(requests.readLine())) {
            throw new IOException("the test has failed");
        }
        System.setErr(OWN_ERRORS);
        runShutdownHooks();
        forgetUsers();
        System.setProperties(properties);
        input.close();
        output.close();
    }

    /** Waits for threads that outlive the shutdown hooks: those of Netty take two seconds. */
    private static boolean threadsEnd() throws InterruptedException {
        for (int attempt = 0; attempt < 50 && Thread.activeCount() > MOST_THREADS; attempt++) {
            Thread.sleep(100);
        }
        return Thread.activeCount() <= MOST_THREADS;
    }

    /** Stopped brokers leave buffers behind. A later one would start, and then refuse messages. */
    private static boolean lacksDirectMemory() throws ReflectiveOperationException {
        try {
            Class<?> netty = Class.forName("io.netty.util.internal.PlatformDependent");
            long used = (Long) netty.getMethod("usedDirectMemory").invoke(null);
            return used > (Long) netty.getMethod("maxDirectMemory").invoke(null) / 2;
        } catch (ClassNotFoundException | NoSuchMethodException absent) {
            return false;
        }
    }

    /** Stops a server as SIGTERM does. */
    private static void runShutdownHooks() throws Exception {
        for (Object key : staticMap("java.lang.ApplicationShutdownHooks", "hooks").keySet().toArray()) {
            Thread hook = (Thread) key;
            Runtime.getRuntime().removeShutdownHook(hook);
            hook.setUncaughtExceptionHandler((thread, failure) -> fail(failure));
            hook.start();
            hook.join();
        }
    }

    /** Access control 2.0 keeps its stores in static maps, by the name of the broker. */
    private static void forgetUsers() throws ReflectiveOperationException {
        try {
            staticMap("org.apache.rocketmq.auth.authentication.factory.AuthenticationFactory", "INSTANCE_MAP").clear();
            staticMap("org.apache.rocketmq.auth.authorization.factory.AuthorizationFactory", "INSTANCE_MAP").clear();
        } catch (ClassNotFoundException absent) {
            // Clients and older releases have none.
        }
    }

    private static Map<?, ?> staticMap(String owner, String name) throws ReflectiveOperationException {
        Field field = Class.forName(owner).getDeclaredField(name);
        field.setAccessible(true);
        return (Map<?, ?>) field.get(null);
    }

    private static void haltWithout(Path socket) {
        try {
            while (Files.exists(socket)) {
                Thread.sleep(1_000);
            }
        } catch (InterruptedException interrupted) {
            interrupted.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }
}
