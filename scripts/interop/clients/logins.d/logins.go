// franz-go and Sarama, in the versions of exchange.d/go. Arguments: CLIENT ADDRESS NAME WAY SECRET RECORDS
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var address, name, way, secret = os.Args[2], os.Args[3], os.Args[4], os.Args[5]
var ctx = context.Background()
var mechanism = map[string]sasl.Mechanism{
	"PLAIN":         plain.Auth{User: name, Pass: secret}.AsMechanism(),
	"SCRAM-SHA-256": scram.Auth{User: name, Pass: secret}.AsSha256Mechanism(),
	"SCRAM-SHA-512": scram.Auth{User: name, Pass: secret}.AsSha512Mechanism(),
	"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
}[way]

// Produces a value, and returns the next one that the group reads.
type roundTrip func(value string) []byte

func main() {
	secure := &tls.Config{RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM(must(os.ReadFile("ca.pem")))
	if way == "certificate" {
		secure.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(secret, secret))}
	}
	clients := map[string]func(*tls.Config) roundTrip{"franz-go": withFranz, "sarama": withSarama}
	send := clients[os.Args[1]](secure)
	for number := range must(strconv.Atoi(os.Args[6])) {
		if value := strconv.Itoa(number); string(send(value)) != value {
			log.Fatal("expected record ", value)
		}
		time.Sleep(time.Second)
	}
}

func withFranz(secure *tls.Config) roundTrip {
	options := []kgo.Opt{
		kgo.SeedBrokers(address), kgo.DialTLSConfig(secure), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name),
	}
	if mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	client := must(kgo.NewClient(options...))
	check(client.Ping(ctx))
	return func(value string) []byte {
		check(client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(value)}).FirstErr())
		fetched := client.PollRecords(ctx, 1)
		check(fetched.Err())
		return fetched.Records()[0].Value
	}
}

func withSarama(secure *tls.Config) roundTrip {
	config := sarama.NewConfig()
	// With versions before 2.2, Sarama does not renew logins.
	config.Version = sarama.V2_8_0_0
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Net.TLS.Enable, config.Net.TLS.Config = true, secure
	login := &config.Net.SASL
	login.Enable, login.Mechanism = mechanism != nil, sarama.SASLMechanism(way)
	login.User, login.Password, login.TokenProvider = name, secret, token{}
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	producer := must(sarama.NewSyncProducer([]string{address}, config))
	group := must(sarama.NewConsumerGroup([]string{address}, name, config))
	read := make(values)
	go func() { log.Fatal("the consumer has ended: ", group.Consume(ctx, []string{name}, read)) }()
	return func(value string) []byte {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: name, Value: sarama.StringEncoder(value)})
		check(err)
		return <-read
	}
}

type token struct{}

func (token) Token() (*sarama.AccessToken, error) { return &sarama.AccessToken{Token: secret}, nil }

// Sarama leaves the messages of SCRAM to another library, here to franz-go.
type scramClient struct {
	session sasl.Session
	done    bool
}

func (*scramClient) Begin(_, _, _ string) error { return nil }
func (client *scramClient) Done() bool          { return client.done }
func (client *scramClient) Step(challenge string) (_ string, err error) {
	var answer []byte
	if client.session == nil {
		client.session, answer, err = mechanism.Authenticate(ctx, address)
	} else {
		client.done, answer, err = client.session.Challenge([]byte(challenge))
	}
	return string(answer), err
}

type values chan []byte

func (values) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (values) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (read values) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		read <- message.Value
		session.MarkMessage(message, "")
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
