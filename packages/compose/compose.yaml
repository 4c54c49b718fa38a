# One broker without authentication, for development. docs/installing.md says how to build the image.
#
#                          Kafka's clients    Ringlog's own
#   other containers       ringlog:9092       ringlog:7171
#   programs on the host   localhost:19092    localhost:7171
services:
  ringlog:
    image: ringlog
    command:
      - serve
      - --insecure
      - --io=epoll
      - --kafka-listen=0.0.0.0:9092
      - --kafka-advertise=ringlog:9092
      - --listener=name=host,protocol=kafka,listen=0.0.0.0:19092,advertise=localhost:19092
    ports:
      - 127.0.0.1:7171:7171
      - 127.0.0.1:19092:19092
    volumes:
      - data:/data
    stop_grace_period: 5m

volumes:
  data:
