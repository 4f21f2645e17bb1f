import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.netty.handler.ssl.SslProvider;
import java.io.File;
import java.util.concurrent.TimeUnit;

/** Puts a key through BoringSSL. The arguments are: CERT KEY --endpoints URL --cacert FILE. */
public class Certificate {
    public static void main(String[] arguments) {
        // Without an exit, the threads of jetcd keep the program running.
        try {
            var client = Client.builder()
                .endpoints(arguments[3])
                .authority("127.0.0.1")
                .sslContext(tls -> tls.sslProvider(SslProvider.OPENSSL)
                    .trustManager(new File(arguments[5]))
                    .keyManager(new File(arguments[0]), new File(arguments[1])))
                .build();
            var key = ByteSequence.from("java".getBytes());
            client.getKVClient().put(key, key).get(60, TimeUnit.SECONDS);
            System.exit(0);
        } catch (Throwable failure) {
            failure.printStackTrace(System.out);
            System.exit(1);
        }
    }
}
