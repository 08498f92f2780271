// franz-go behind the commands of ../line-driver.ts.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var (
	security   []kgo.Opt
	ctx        = context.Background()
	topic      = os.Args[2]
	partitions = int32(number(os.Args[3]))
	codecs     = map[string]kgo.CompressionCodec{
		"none":   kgo.NoCompression(),
		"gzip":   kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(),
		"lz4":    kgo.Lz4Compression(),
		"zstd":   kgo.ZstdCompression(),
	}
)

func main() {
	admin := kadm.NewClient(connect())
	var members []*kgo.Client
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "login":
			login(words[1], words[2], words[3], words[4])
			admin.Close()
			admin = kadm.NewClient(connect())
		case "grant":
			grant(admin, words[1], words[2], words[3])
		case "revoke":
			revoke(admin, words[1])
		case "create":
			must(admin.CreateTopic(ctx, partitions, 3, nil, topic))
		case "produce":
			produce(words[1], words[2])
		case "transact":
			transact(words[1], words[2:])
		case "join":
			member := join(words[1], words[2], words[4:])
			members = append(members, member)
			go consume(member, words[3])
		case "share":
			member := joinShareGroup(words[1], words[2])
			members = append(members, member)
			go work(member, words[2], words[3])
		case "schedule":
			schedule(words[1], words[2], words[3])
		case "leave":
			for _, member := range members {
				member.Close()
			}
			members = nil
		case "reset":
			var positions kadm.Offsets
			for partition := range partitions {
				positions.AddOffset(topic, partition, number(words[2]), -1)
			}
			check(admin.CommitAllOffsets(ctx, words[1], positions))
		case "delete":
			check(must(admin.DeleteGroups(ctx, words[1:]...)).Error())
			must(admin.DeleteTopic(ctx, topic))
		}
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(withCommon(options...)...))
}

func withCommon(options ...kgo.Opt) []kgo.Opt {
	return append(append(options, security...),
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.MetadataMinAge(500*time.Millisecond),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))
}

func login(mechanism, user, secret, ca string) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(ca)))
	security = []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(map[string]sasl.Mechanism{
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: secret}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: secret}.AsSha512Mechanism(),
		"PLAIN":         plain.Auth{User: user, Pass: secret}.AsMechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
	}[mechanism])}
}

func grant(admin *kadm.Client, user, password, group string) {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		upsert := kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: 4096, Password: password}
		check(must(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{upsert})).Error())
	}
	for _, rules := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics(topic).Operations(kadm.OpRead, kadm.OpWrite, kadm.OpDescribe, kadm.OpCreate),
		kadm.NewACLs().Groups(group).Operations(kadm.OpRead),
	} {
		for _, made := range must(admin.CreateACLs(ctx, rules.Allow("User:"+user).ResourcePatternType(kadm.ACLPatternLiteral))) {
			check(made.Err)
		}
	}
	alterQuota(admin, user, kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Value: 1e6})
}

func revoke(admin *kadm.Client, user string) {
	rules := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow("User:" + user).AllowHosts()
	listed, quotas := must(admin.DescribeACLs(ctx, rules)), must(admin.DescribeClientQuotas(ctx, false, nil))
	if len(listed[0].Described) != 5 || len(quotas) != 1 {
		log.Fatal("the lists differ from the grant: ", listed, quotas)
	}
	check(must(admin.DeleteACLs(ctx, rules))[0].Err)
	alterQuota(admin, user, kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Remove: true})
	for _, credential := range must(admin.DescribeUserSCRAMs(ctx, user))[user].CredInfos {
		check(must(admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: credential.Mechanism}}, nil)).Error())
	}
}

func alterQuota(admin *kadm.Client, user string, change kadm.AlterClientQuotaOp) {
	entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{change}}
	check(must(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry}))[0].Err)
}

func produce(codec, file string) {
	client := connect(kgo.ProducerBatchCompression(codecs[codec]))
	defer client.Close()
	var records []*kgo.Record
	for _, line := range strings.Split(string(must(os.ReadFile(file))), "\n") {
		fields := strings.Split(line, " ")
		record := kgo.KeySliceRecord(bytesOf(fields[1]), bytesOf(fields[2]))
		record.Topic, record.Timestamp = topic, time.UnixMilli(number(fields[0]))
		for _, pair := range fields[3:] {
			name, value, _ := strings.Cut(pair, "=")
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: bytesOf(value)})
		}
		records = append(records, record)
	}
	check(client.ProduceSync(ctx, records...).FirstErr())
}

// A session commits only offsets that it has polled. So it reads its own uncommitted records and markers, one offset at a time.
func transact(group string, outcomes []string) {
	session := must(kgo.NewGroupTransactSession(withCommon(
		kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))...))
	defer session.Close()
	for i, outcome := range outcomes {
		check(session.Begin())
		for partition := range partitions {
			check(session.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(strconv.Itoa(i + 1))}).FirstErr())
		}
		for reached := false; !reached; {
			session.PollRecords(ctx, 1).EachRecord(func(r *kgo.Record) { reached = r.Partition == 0 && r.Offset == int64(i) })
		}
		must(session.End(ctx, kgo.TransactionEndTry(outcome == "commit")))
	}
}

func join(group, protocol string, fetchBytes []string) *kgo.Client {
	const often = 500 * time.Millisecond
	options := []kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.HeartbeatInterval(often), kgo.AutoCommitInterval(often), kgo.FetchMaxWait(often),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if len(fetchBytes) > 0 {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(int32(number(fetchBytes[0]))))
	}
	return connect(options...)
}

func consume(client *kgo.Client, member string) {
	for fetches := client.PollFetches(ctx); !fetches.IsClientClosed(); fetches = client.PollFetches(ctx) {
		// The client recovers by itself from the errors that it reports here.
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		var text strings.Builder
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Fprintf(&text, "%s %d %d %d %s %s", member, r.Partition, r.Offset, r.Timestamp.UnixMilli(), hexOf(r.Key), hexOf(r.Value))
			for _, header := range r.Headers {
				fmt.Fprintf(&text, " %s=%s", header.Key, hexOf(header.Value))
			}
			text.WriteByte('\n')
		})
		fmt.Print(text.String())
	}
}

func joinShareGroup(name, mode string) *kgo.Client {
	options := []kgo.Opt{kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(500 * time.Millisecond)}
	if mode == "record_limit" {
		options = append(options, kgo.ShareMaxRecords(3), kgo.ShareMaxRecordsStrict())
	}
	if mode == "explicit" {
		options = append(options, kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, result := range results {
				check(result.Err)
			}
		}))
	}
	return connect(options...)
}

// The next poll accepts the records that have no acknowledgement.
func work(client *kgo.Client, mode, member string) {
	statuses := map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject, "renew": kgo.AckAccept}
	for fetches := client.PollFetches(ctx); !fetches.IsClientClosed(); fetches = client.PollFetches(ctx) {
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		pollSize := fetches.NumRecords()
		fetches.EachRecord(func(r *kgo.Record) {
			start := time.Now()
			fmt.Printf("delivery %s %d %d %d %s\n", member, r.DeliveryCount(), pollSize, start.UnixMilli(), r.Value)
			if mode != "explicit" {
				return
			}
			for string(r.Value) == "renew" && time.Since(start) < 5*time.Second {
				r.Ack(kgo.AckRenew)
				check(client.FlushAcks(ctx))
				time.Sleep(300 * time.Millisecond)
			}
			r.Ack(statuses[string(r.Value)])
		})
	}
}

func schedule(target, dueMs, value string) {
	client := connect()
	defer client.Close()
	record := kgo.KeyStringRecord("timer-1", value)
	record.Topic = "__vltava_timers"
	record.Headers = []kgo.RecordHeader{{Key: "vltava-target-topic", Value: []byte(target)}, {Key: "vltava-deliver-at", Value: []byte(dueMs)}}
	check(client.ProduceSync(ctx, record).FirstErr())
}

func bytesOf(text string) []byte {
	if text == "-" {
		return nil
	}
	return must(hex.DecodeString(text))
}

func hexOf(bytes []byte) string {
	if bytes == nil {
		return "-"
	}
	return hex.EncodeToString(bytes)
}

func number(text string) int64 {
	return must(strconv.ParseInt(text, 10, 64))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
