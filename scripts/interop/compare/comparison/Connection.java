import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.message.ApiVersionsRequestData;
import org.apache.kafka.common.message.ApiVersionsResponseData;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.message.RequestHeaderData;
import org.apache.kafka.common.message.ResponseHeaderData;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslAuthenticateResponseData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.requests.RequestUtils;

/** The kinds and versions of requests that both brokers answer. */
final class Versions {
    record Range(short oldest, short newest) {}

    final Map<ApiMessageType, Range> all = new LinkedHashMap<>();

    static Versions common(String kafka, String ringlog) throws IOException {
        var theirs = ask(kafka);
        var common = new Versions();
        ask(ringlog).forEach((api, ours) -> {
            var other = theirs.get(api);
            var oldest = Math.max(api.lowestSupportedVersion(), Math.max(ours.oldest, other.oldest));
            common.all.put(api, new Range((short) oldest, (short) Math.min(ours.newest, other.newest)));
        });
        return common;
    }

    private static Map<ApiMessageType, Range> ask(String address) throws IOException {
        ApiVersionsResponseData answer;
        try (var connection = new Connection(address)) {
            connection.send(ApiMessageType.API_VERSIONS, (short) 0, new ApiVersionsRequestData());
            answer = (ApiVersionsResponseData) connection.receive().body();
        }
        var ranges = new LinkedHashMap<ApiMessageType, Range>();
        answer.apiKeys().forEach(one -> ranges.put(
            ApiMessageType.fromApiKey(one.apiKey()), new Range(one.minVersion(), one.maxVersion())));
        return ranges;
    }
}

/** A connection to a broker. It can send more requests before the first answer comes. */
final class Connection implements AutoCloseable {
    record Sent(ApiMessageType api, short version) {}

    /** If there is no body, `failure` says why. */
    record Answer(short version, ApiMessage body, int unread, String failure) {}

    /** The user that may do everything. */
    static final String ADMIN = "admin";
    /** That of all users. The script `compare` has it too. */
    private static final String PASSWORD = "compare";

    private final Socket socket;
    private final DataInputStream input;
    private final Deque<Sent> waiting = new ArrayDeque<>();

    Connection(String address) throws IOException {
        var colon = address.lastIndexOf(':');
        socket = new Socket(address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)));
        socket.setTcpNoDelay(true);
        socket.setSoTimeout(20_000);
        input = new DataInputStream(socket.getInputStream());
    }

    void logIn(String user) throws IOException {
        send(ApiMessageType.SASL_HANDSHAKE, (short) 1, new SaslHandshakeRequestData().setMechanism("PLAIN"));
        receive();
        var token = String.join("\0", "", user, PASSWORD).getBytes(StandardCharsets.UTF_8);
        send(ApiMessageType.SASL_AUTHENTICATE, (short) 2, new SaslAuthenticateRequestData().setAuthBytes(token));
        if (!(receive().body() instanceof SaslAuthenticateResponseData answer) || answer.errorCode() != 0) {
            throw new IOException(user + " cannot log in");
        }
    }

    void send(ApiMessageType api, short version, ApiMessage body) throws IOException {
        var header = new RequestHeaderData().setRequestApiKey(api.apiKey()).setRequestApiVersion(version)
            .setClientId("compare").setCorrelationId(version);
        // A client that is newer than the broker asks for the versions in one that the broker does not know.
        var written = (short) Math.min(version, api.highestSupportedVersion(true));
        var frame = RequestUtils.serialize(header, api.requestHeaderVersion(written), body, written);
        var bytes = ByteBuffer.allocate(4 + frame.remaining()).putInt(frame.remaining()).put(frame).array();
        socket.getOutputStream().write(bytes);
        if (!(body instanceof ProduceRequestData produce && produce.acks() == 0)) {
            waiting.add(new Sent(api, written == version ? version : 0));
        }
    }

    /** Whether an answer will come. */
    boolean isWaiting() {
        return !waiting.isEmpty();
    }

    /** Returns the next answer. */
    Answer receive() throws IOException {
        var sent = waiting.remove();
        byte[] frame;
        try {
            frame = input.readNBytes(input.readInt());
        } catch (IOException closed) {
            var isSilent = closed instanceof SocketTimeoutException;
            return new Answer(sent.version, null, 0, isSilent ? "no answer" : "closed");
        }
        var readable = new ByteBufferAccessor(ByteBuffer.wrap(frame));
        new ResponseHeaderData().read(readable, sent.api.responseHeaderVersion(sent.version));
        var body = sent.api.newResponse();
        body.read(readable, sent.version);
        return new Answer(sent.version, body, readable.remaining(), null);
    }

    @Override
    public void close() throws IOException {
        socket.close();
    }
}
