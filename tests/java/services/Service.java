package services;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The part of a service that does not depend on its client. See src/soak/clients/service.rs. */
final class Service {
    static final String KEY = System.getenv("ACCESS_KEY");
    static final String SECRET = System.getenv("SECRET_KEY");

    static String address;
    static String topic;
    static String path;
    static int member;
    private static FileOutputStream ledger;

    interface Sender {
        void send(long number) throws Exception;
    }

    private Service() {
    }

    static void open(String[] args) throws IOException {
        // The threads of a client would keep the process alive.
        Thread.currentThread().setUncaughtExceptionHandler((_, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        address = args[0];
        topic = args[1];
        path = args[2];
        member = Integer.parseInt(args[3]);
        ledger = new FileOutputStream(path, true);
    }

    static void write(String kind, String name, long number) {
        try {
            ledger.write((kind + " " + name + " " + number + " 0 " + System.currentTimeMillis() + "\n").getBytes());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    static byte[] body(long number) {
        return Long.toString(number).getBytes();
    }

    /** Returns -1 for a message of somebody else. */
    static long number(byte[] body) {
        String text = new String(body, StandardCharsets.ISO_8859_1);
        return text.matches("[0-9]{1,18}") ? Long.parseLong(text) : -1;
    }

    /** Sends numbers in the background while there is no stop file. */
    static void produce(String name, Sender sender) {
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(() -> {
            if (Files.exists(Path.of(path + ".stop"))) {
                return;
            }
            long number = System.currentTimeMillis() * 2 + member;
            try {
                sender.send(number);
                write("S", name, number);
            } catch (Exception failed) {
                System.err.println(number / 2 + " " + name + " " + failed.toString().lines().findFirst().orElse(""));
                write("F", name, number);
            }
        }, 0, 500, TimeUnit.MILLISECONDS);
    }
}
