import io.aeron.Aeron;
import io.aeron.AeronVersion;
import io.aeron.CommonContext;
import io.aeron.ExclusivePublication;
import io.aeron.Publication;
import io.aeron.Subscription;
import io.aeron.archive.ArchivingMediaDriver;
import io.aeron.archive.client.AeronArchive;
import io.aeron.archive.client.RecordingEventsAdapter;
import io.aeron.archive.client.RecordingEventsListener;
import io.aeron.archive.codecs.SourceLocation;
import io.aeron.archive.status.RecordingPos;
import io.aeron.driver.Configuration;
import io.aeron.driver.MediaDriver;
import io.aeron.driver.ThreadingMode;
import io.aeron.logbuffer.FragmentHandler;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Base64;
import java.util.function.BooleanSupplier;
import org.HdrHistogram.Histogram;
import org.agrona.collections.Long2LongHashMap;
import org.agrona.collections.LongArrayQueue;
import org.agrona.concurrent.AgentInvoker;
import org.agrona.concurrent.UnsafeBuffer;

/**
 * Sends records of 1 KiB to an Aeron Archive, and prints their latencies as JSON. scripts/benchmarks/aeron runs it.
 *
 * <p>A record is acknowledged when the position of its recording has passed it. Over UDP, this program has its own media
 * driver, and the position comes back over the network, in the archive's recording events. Over IPC, it uses the archive's
 * media driver, and reads the position from shared memory.
 *
 * <p>The subscriber reads replays that follow the recordings. So it gets a record only after its sync, as from a broker.
 */
class Load implements RecordingEventsListener {
  static final int RECORD_BYTES = 1024;
  static final int FIRST_STREAM = 1000;
  static final int REPLAY_STREAM = 999;
  static final int FRAGMENTS_AT_ONCE = 64;
  static final long SECOND_NS = 1_000_000_000L;
  /** Both JVMs are new, and must compile their code first. */
  static final long COMPILE_NS = 4 * SECOND_NS;
  static final long TIMEOUT_NS = 30 * SECOND_NS;
  static final boolean POLLS = Configuration.threadingMode() == ThreadingMode.INVOKER;

  final Aeron aeron;
  /** The work of the media driver, if this thread must do it. */
  final AgentInvoker driver;
  final Stream[] streams;
  final UnsafeBuffer record = new UnsafeBuffer(ByteBuffer.allocateDirect(RECORD_BYTES));
  /** The positions from the recording events, by recording. */
  final Long2LongHashMap reported = new Long2LongHashMap(Aeron.NULL_VALUE);
  final Histogram acks = new Histogram(TIMEOUT_NS * 2, 3);
  final Histogram deliveries = new Histogram(acks);
  final Histogram lateness = new Histogram(acks);
  final FragmentHandler deliver =
      (buffer, offset, length, header) -> deliveries.recordValue(System.nanoTime() - buffer.getLong(offset));
  /** Null over IPC. */
  RecordingEventsAdapter events;
  /** Null without a subscriber. */
  Subscription replays;

  /** A publication and its recording. */
  class Stream {
    final ExclusivePublication publication;
    /** For each record without an acknowledgement: its end position, and when it was due. */
    final LongArrayQueue positions = new LongArrayQueue();
    final LongArrayQueue dueNs = new LongArrayQueue();
    long recording;
    int counter;

    Stream(AeronArchive archive, String channel, int id) {
      archive.startRecording(channel, id, events == null ? SourceLocation.LOCAL : SourceLocation.REMOTE);
      publication = aeron.addExclusivePublication(channel, id);
      await("a recording", () -> {
        recording = archive.findLastMatchingRecording(0, "aeron", id, publication.sessionId());
        return recording != Aeron.NULL_VALUE && publication.isConnected();
      });
      counter = RecordingPos.findCounterIdByRecording(aeron.countersReader(), recording, archive.archiveId());
    }

    /** False if Aeron cannot take the record now. */
    boolean send(long due) {
      record.putLong(0, due);
      long position = publication.offer(record);
      if (position == Publication.BACK_PRESSURED || position == Publication.ADMIN_ACTION) return false;
      if (position < 0) throw new IllegalStateException(Publication.errorString(position));
      positions.addLong(position);
      dueNs.addLong(due);
      return true;
    }

    void collectAcks() {
      long recorded = events == null ? aeron.countersReader().getCounterValue(counter) : reported.get(recording);
      while (!positions.isEmpty() && positions.peekLong() <= recorded) {
        positions.pollLong();
        acks.recordValue(System.nanoTime() - dueNs.pollLong());
      }
    }
  }

  Load(Aeron aeron, AgentInvoker driver, int streams) {
    this.aeron = aeron;
    this.driver = driver;
    this.streams = new Stream[streams];
  }

  /** Arguments: the UDP channels for records and for replays, udp|ipc, STREAMS, RATE, SECONDS, ack|subscriber. */
  public static void main(String[] arguments) {
    boolean udp = arguments[2].equals("udp"), subscribes = arguments[6].equals("subscriber");
    double rate = Double.parseDouble(arguments[4]);
    String directory = CommonContext.getAeronDirectoryName() + (udp ? "-client" : "");
    try (MediaDriver media = udp ? MediaDriver.launch(new MediaDriver.Context().aeronDirectoryName(directory)) : null) {
      AgentInvoker driver = udp ? media.sharedAgentInvoker() : null;
      var context = new Aeron.Context().aeronDirectoryName(directory);
      try (Aeron aeron = Aeron.connect(context.driverAgentInvoker(driver).useConductorAgentInvoker(driver != null));
          AeronArchive archive = AeronArchive.connect(new AeronArchive.Context().aeron(aeron).agentInvoker(driver))) {
        var load = new Load(aeron, driver, Integer.parseInt(arguments[3]));
        if (udp) load.subscribeToEvents();
        String channel = udp ? arguments[0] : CommonContext.IPC_CHANNEL;
        Arrays.setAll(load.streams, index -> load.new Stream(archive, channel, FIRST_STREAM + index));
        if (subscribes) load.replay(archive, udp ? arguments[1] : channel);
        load.run(0, COMPILE_NS);
        load.run(rate, SECOND_NS);
        load.measure(rate, Long.parseLong(arguments[5]) * SECOND_NS);
      }
    }
  }

  void subscribeToEvents() {
    String channel = AeronArchive.Configuration.recordingEventsChannel() + "|endpoint=127.0.0.1:0";
    Subscription subscription = aeron.addSubscription(channel, AeronArchive.Configuration.recordingEventsStreamId());
    events = new RecordingEventsAdapter(this, subscription, FRAGMENTS_AT_ONCE);
    await("the recording events", subscription::isConnected);
  }

  void replay(AeronArchive archive, String channel) {
    replays = aeron.addSubscription(channel, REPLAY_STREAM);
    for (Stream stream : streams) archive.startReplay(stream.recording, 0, Long.MAX_VALUE, channel, REPLAY_STREAM);
    await("the replays", () -> replays.imageCount() == streams.length);
  }

  void measure(double rate, long durationNs) {
    long begun = System.nanoTime(), cpuBefore = cpuNs();
    run(rate, durationNs);
    double passedNs = System.nanoTime() - begun;
    System.out.println(
        "{\"version\":\"" + AeronVersion.VERSION + "\",\"per_second\":" + acks.getTotalCount() * SECOND_NS / passedNs
            + ",\"client_cpu\":" + (cpuNs() - cpuBefore) / passedNs
            + ",\"latency\":\"" + encoded(replays == null ? acks : deliveries)
            + "\",\"lateness\":\"" + encoded(lateness) + "\"}");
  }

  /** Sends records at this rate, or with 0 one at a time on each stream. Returns when all have arrived. */
  void run(double rate, long durationNs) {
    acks.reset();
    deliveries.reset();
    lateness.reset();
    long start = System.nanoTime(), end = start + durationNs;
    long sent = rate == 0 ? closedLoop(end) : openLoop(rate, start, end);
    await("the last records", () -> acks.getTotalCount() == sent && (replays == null || deliveries.getTotalCount() == sent));
  }

  long closedLoop(long end) {
    long sent = 0;
    while (System.nanoTime() < end) {
      for (Stream stream : streams) {
        if (stream.positions.isEmpty() && stream.send(System.nanoTime())) sent++;
      }
      poll();
    }
    return sent;
  }

  /** A latency counts from the time when its record was due. Waiting for Aeron to take a record is not lateness. */
  long openLoop(double rate, long start, long end) {
    long sent = 0, refusedAt = start;
    for (long due = start; due < end; poll()) {
      for (long now = System.nanoTime(); due <= now && due < end; due = start + (long) (++sent * SECOND_NS / rate)) {
        if (!streams[(int) (sent % streams.length)].send(due)) {
          if (now - due > TIMEOUT_NS) throw new IllegalStateException("Aeron takes no records");
          refusedAt = now;
          break;
        }
        lateness.recordValue(now - Math.max(due, refusedAt));
      }
    }
    return sent;
  }

  /** Aeron has no call that blocks. With defaults, the threads of the media driver need this CPU too. */
  void poll() {
    if (driver != null) {
      driver.invoke();
      aeron.conductorAgentInvoker().invoke();
    }
    if (!POLLS) Thread.yield();
    if (events != null) events.poll();
    if (replays != null) replays.poll(deliver, FRAGMENTS_AT_ONCE);
    for (Stream stream : streams) {
      if (stream != null) stream.collectAcks();
    }
  }

  void await(String what, BooleanSupplier isDone) {
    long deadline = System.nanoTime() + TIMEOUT_NS;
    while (!isDone.getAsBoolean()) {
      if (System.nanoTime() > deadline) throw new IllegalStateException("timed out while waiting for " + what);
      poll();
    }
  }

  @Override
  public void onProgress(long recording, long startPosition, long position) {
    reported.put(recording, position);
  }

  @Override
  public void onStart(long recording, long startPosition, int session, int stream, String channel, String source) {}

  @Override
  public void onStop(long recording, long startPosition, long stopPosition) {}

  static long cpuNs() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
  }

  /** The form in which the load generator stores histograms. */
  static String encoded(Histogram histogram) {
    ByteBuffer buffer = ByteBuffer.allocate(histogram.getNeededByteBufferCapacity());
    int length = histogram.encodeIntoCompressedByteBuffer(buffer);
    return Base64.getEncoder().encodeToString(Arrays.copyOf(buffer.array(), length));
  }
}

/** An archive and its media driver on one thread that never sleeps. Aeron's own main class needs two threads for that. */
class PollingArchive {
  public static void main(String[] arguments) {
    // The archive invokes its media driver.
    AgentInvoker archive = ArchivingMediaDriver.launch().archive().invoker();
    while (!archive.isClosed()) archive.invoke();
  }
}
