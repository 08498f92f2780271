# The broker settings, for the checks of the value `config`. This file is generated:
# npm run generate
node.id: {"instead":"the node id is the ordinal of the pod"}
node.id.from.hostname: {"instead":"the node id is the ordinal of the pod"}
process.roles: {"instead":"use the value controllers"}
log.dir: {"instead":"use the value persistence"}
listener.host: {"instead":"use the value listenerHost"}
listener.port: {"instead":"use the value external"}
advertised.url: {"instead":"use the value external"}
kafka.listener.port: {"instead":"use the value external"}
kafka.advertised.host: {"instead":"use the value external"}
kafka.advertised.port: {"instead":"use the value external"}
listeners: {"instead":"use the value external"}
advertised.listeners: {"instead":"use the value external"}
kafka.listeners: {"instead":"use the value external"}
kafka.advertised.listeners: {"instead":"use the value external"}
listener.security.protocol.map: {"instead":"use the value external"}
inter.broker.listener.name: {"instead":"use the value external"}
login: {"instead":"use the value auth"}
bootstrap.admin.password.file: {"instead":"use the value auth"}
bootstrap.admin.user: {"instead":"use the value auth"}
sasl.enabled.mechanisms: {"isList":true,"pattern":"","allowed":"a list"}
sasl.oauthbearer.jwks.endpoint.url: {"pattern":"^(https:\\/\\/[^\\s/@]+(\\/\\S*)?|file:\\/.+|http:\\/\\/(localhost|127\\.0\\.0\\.1|\\[::1\\])(:\\d+)?\\/\\S*)$","allowed":"an https:// or file:// URL, or http:// on loopback"}
sasl.oauthbearer.expected.issuer: {"pattern":"","allowed":"one value"}
sasl.oauthbearer.expected.audience: {"isList":true,"pattern":"","allowed":"a list"}
sasl.oauthbearer.sub.claim.name: {"pattern":"","allowed":"one value"}
metrics.access: {"pattern":"(?i)^(anyone|login)$","allowed":"anyone or login"}
auto.finalize: {"instead":"use the value finalizedVersion"}
auto.create.topics.enable: {"pattern":"(?i)^(true|false)$|^on$|^off$","allowed":"true or false"}
num.partitions: {"min":1,"max":10000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 10000"}
default.replication.factor: {"min":1,"max":64,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 64"}
min.insync.replicas: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
unclean.leader.election.enable: {"pattern":"(?i)^(true|false)$","allowed":"one of \"true\", \"false\""}
message.max.bytes: {"min":0,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.cleanup.policy: {"isList":true,"pattern":"","allowed":"a list"}
log.retention.ms: {"min":-1,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"-1 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.retention.minutes: {"min":-1,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"-1 to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.retention.hours: {"min":-1,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"-1 to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.retention.bytes: {"min":-1,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"-1 or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.segment.bytes: {"min":14,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"14 bytes to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.roll.ms: {"min":1,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.roll.hours: {"min":1,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 hour to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.index.interval.bytes: {"min":0,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.segment.delete.delay.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.flush.interval.messages: {"min":1,"max":9007199254740991,"pattern":"^[0-9]+$","allowed":"an integer, 1 or more"}
log.flush.interval.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.flush.scheduler.interval.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.cleaner.min.cleanable.ratio: {"pattern":"^(0?[.][0-9]+|0|1([.]0+)?)$","allowed":"a number from 0 to 1"}
log.cleaner.min.compaction.lag.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.cleaner.max.compaction.lag.ms: {"min":1,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.cleaner.delete.retention.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
compression.type: {"pattern":"(?i)^(producer|uncompressed|gzip|snappy|lz4|zstd)$","allowed":"one of \"producer\", \"uncompressed\", \"gzip\", \"snappy\", \"lz4\", \"zstd\""}
compression.gzip.level: {"min":-1,"max":9,"pattern":"^[0-9]+$","allowed":"an integer, -1 to 9"}
compression.lz4.level: {"min":1,"max":17,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 17"}
compression.zstd.level: {"min":-131072,"max":22,"pattern":"^[0-9]+$","allowed":"an integer, -131072 to 22"}
log.message.timestamp.type: {"pattern":"(?i)^(CreateTime|LogAppendTime)$","allowed":"one of \"CreateTime\", \"LogAppendTime\""}
log.message.timestamp.before.max.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.message.timestamp.after.max.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.index.size.max.bytes: {"min":0,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.roll.jitter.ms: {"min":0,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.roll.jitter.hours: {"min":0,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.preallocate: {"pattern":"(?i)^(true|false)$","allowed":"one of \"true\", \"false\""}
max.decompressed.message.bytes: {"min":1,"max":2147483639,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 byte to 2147483639 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.local.retention.ms: {"min":-2,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"-2 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.local.retention.bytes: {"min":-2,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"-2 or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.remote.copy.lag.ms: {"min":-1,"max":9007199254740991,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"-1 or more, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.remote.copy.lag.bytes: {"min":-1,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"-1 or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
broker.rack: {"pattern":"^[!-~]([ -~]{0,247}[!-~])?$","allowed":"1 to 249 printable ASCII characters without blanks at the ends, such as eu-central-1a"}
broker.host: {"instead":"the host is the Kubernetes node of the pod"}
controller.quorum.voters: {"instead":"use the value controllers"}
cluster.secret.file: {"instead":"use the value clusterSecret"}
cluster.secret: {"instead":"use the value clusterSecret"}
ssl.certificate.location: {"instead":"use the value tls"}
ssl.key.location: {"instead":"use the value tls"}
ssl.ca.location: {"instead":"use the value tls"}
ssl.client.auth: {"instead":"use the value tls"}
security.inter.broker.protocol: {"instead":"use the value tls"}
allow.plaintext.listeners: {"instead":"use the value tls"}
allowed.origins: {"isList":true,"pattern":"","allowed":"a list"}
console.enable: {"pattern":"(?i)^(true|false)$|^on$|^off$","allowed":"true or false"}
authorizer: {"instead":"use the value auth"}
super.users: {"instead":"use the value auth"}
allow.everyone.if.no.acl.found: {"pattern":"(?i)^(true|false)$|^on$|^off$","allowed":"true or false"}
log.level: {"pattern":"(?i)^(debug|info|warn|error|silent)$","allowed":"debug, info, warn, error or silent"}
broker.heartbeat.interval.ms: {"min":10,"max":60000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 1 minute, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
broker.session.timeout.ms: {"min":50,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"50 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
broker.disconnect.grace.ms: {"min":0,"max":60000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 minute, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
controller.quorum.election.timeout.ms: {"min":50,"max":60000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"50 ms to 1 minute, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
controller.quorum.heartbeat.interval.ms: {"min":5,"max":10000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"5 ms to 10 s, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
metadata.log.max.record.bytes.between.snapshots: {"min":1024,"max":1073741824,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB to 1 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
metadata.log.max.snapshot.interval.ms: {"min":0,"max":31536000000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 365 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
leader.imbalance.check.interval.seconds: {"min":0,"max":86400,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
unclean.leader.election.wait.ms: {"min":0,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
replica.lag.time.max.ms: {"min":100,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
replica.fetch.wait.max.ms: {"min":1,"max":30000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms to 30 s, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
replica.fetch.max.bytes: {"min":1024,"max":16777216,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB to 16 MiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
replica.fetch.response.max.bytes: {"min":1024,"max":16777216,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB to 16 MiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
leader.replication.throttled.rate: {"min":1024,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
follower.replication.throttled.rate: {"min":1024,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
replica.high.watermark.checkpoint.interval.ms: {"min":100,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.retention.check.interval.ms: {"min":100,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
producer.id.expiration.ms: {"min":1000,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 s to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
offsets.topic.num.partitions: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
offsets.topic.replication.factor: {"min":0,"max":64,"pattern":"^[0-9]+$","allowed":"an integer, 0 to 64"}
offsets.commit.timeout.ms: {"min":10,"max":300000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 5 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
offsets.retention.minutes: {"min":1,"max":5256000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 minute to 3650 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
offsets.retention.check.interval.ms: {"min":100,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.heartbeat.interval.ms: {"min":10,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.disconnect.grace.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.failover.grace.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.initial.rebalance.delay.ms: {"min":0,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.min.session.timeout.ms: {"min":1,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.max.session.timeout.ms: {"min":1,"max":604800000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms to 7 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.max.size: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
group.consumer.max.size: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
group.consumer.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.min.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.max.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.min.heartbeat.interval.ms: {"min":10,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.max.heartbeat.interval.ms: {"min":10,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.min.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.consumer.max.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.max.size: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
group.share.max.share.sessions: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
group.share.persist.deliveries: {"pattern":"(?i)^(true|false)$|^on$|^off$","allowed":"true or false"}
group.share.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.heartbeat.interval.ms: {"min":10,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.record.lock.duration.ms: {"min":1000,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 s to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.delivery.count.limit: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
group.share.partition.max.record.locks: {"min":1,"max":10000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 10000"}
group.share.min.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.max.session.timeout.ms: {"min":100,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.min.heartbeat.interval.ms: {"min":10,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.max.heartbeat.interval.ms: {"min":10,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.min.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.max.assignment.interval.ms: {"min":0,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.min.record.lock.duration.ms: {"min":1000,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 s to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.max.record.lock.duration.ms: {"min":1000,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 s to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
group.share.min.delivery.count.limit: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
group.share.max.delivery.count.limit: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
group.share.min.partition.max.record.locks: {"min":1,"max":10000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 10000"}
group.share.max.partition.max.record.locks: {"min":1,"max":10000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 10000"}
transaction.state.log.num.partitions: {"min":1,"max":1000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 1000"}
transaction.state.log.replication.factor: {"min":0,"max":64,"pattern":"^[0-9]+$","allowed":"an integer, 0 to 64"}
transaction.state.log.commit.timeout.ms: {"min":10,"max":300000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 5 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
transaction.max.timeout.ms: {"min":10,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
transactional.id.expiration.ms: {"min":10,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
transaction.remove.expired.transaction.cleanup.interval.ms: {"min":10,"max":2147483647,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 2^31-1, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
timer.topic.num.partitions: {"min":1,"max":100,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 100"}
timer.topic.replication.factor: {"min":0,"max":64,"pattern":"^[0-9]+$","allowed":"an integer, 0 to 64"}
key.index.max.bytes: {"min":16384,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"16 KiB to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
recovery.cleanup.hold.ms: {"min":0,"max":2592000000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 30 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
standby.point.interval.ms: {"min":100,"max":30000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 30 s, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
backup.interval.ms: {"instead":"use the value backup"}
backup.retention.count: {"instead":"use the value backup"}
backup.stall.timeout.ms: {"min":1000,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 s to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.url: {"instead":"use the value objectStore"}
remote.storage.s3.endpoint: {"instead":"use the value objectStore"}
remote.storage.s3.region: {"instead":"use the value objectStore"}
remote.storage.s3.path.style: {"pattern":"(?i)^(true|false)$|^on$|^off$","allowed":"true or false"}
remote.storage.s3.credentials.file: {"instead":"use the value objectStore"}
remote.storage.s3.credentials.provider: {"instead":"use the value objectStore"}
remote.storage.s3.ca.location: {"instead":"use the value objectStore"}
remote.storage.s3.sse: {"pattern":"^(AES256|aws:kms|aws:kms:dsse)$","allowed":"AES256, aws:kms or aws:kms:dsse"}
remote.storage.s3.sse.kms.key.id: {"pattern":"^[!-~]{1,2048}$","allowed":"the id, ARN or alias of a KMS key"}
remote.storage.timeout.ms: {"min":100,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.cleanup.interval.ms: {"min":100,"max":604800000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"100 ms to 7 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.delete.delay.ms: {"min":0,"max":604800000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 7 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.claim.wait.ms: {"min":0,"max":604800000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 7 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.check.interval.ms: {"min":0,"max":31536000000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 365 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.storage.check.max.requests.per.second: {"min":1,"max":100000,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 100000"}
remote.storage.check.max.bytes.per.second: {"min":1024,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
remote.log.object.bytes: {"min":1024,"max":1073741824,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB to 1 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
remote.log.upload.interval.ms: {"min":0,"max":604800000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 7 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.log.manager.task.interval.ms: {"min":10,"max":3600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 1 hour, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
remote.log.manager.copier.thread.pool.size: {"min":1,"max":64,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 64"}
remote.log.manager.copy.max.bytes.per.second: {"min":1024,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.tail.cache.bytes: {"min":0,"max":68719476736,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 64 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.journal.bytes: {"min":0,"max":4294967296,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 4 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.journal.buffer.bytes: {"min":8192,"max":4294967296,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"8 KiB to 4 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.journal.append.max.bytes: {"min":0,"max":1048576,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 1 MiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.journal.checkpoint.interval.ms: {"min":1,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.producer.state.bytes: {"min":0,"max":68719476736,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 64 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
queued.max.response.bytes: {"min":1048576,"max":68719476736,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 MiB to 64 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
remote.log.cache.bytes: {"min":1048576,"max":68719476736,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 MiB to 64 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.disk.usage.warn.percent: {"min":1,"max":100,"pattern":"^[0-9]+$","allowed":"an integer, 1 % to 100 %"}
log.disk.usage.max.percent: {"min":1,"max":100,"pattern":"^[0-9]+$","allowed":"an integer, 1 % to 100 %"}
log.disk.reserve.bytes: {"min":0,"max":1099511627776,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"0 to 1 TiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.disk.check.interval.ms: {"min":10,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"10 ms to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.scrub.interval.ms: {"min":0,"max":2073600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 24 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.scrub.bytes.per.second: {"min":1024,"max":1073741824,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 KiB to 1 GiB, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.cleaner.backoff.ms: {"min":1,"max":86400000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"1 ms to 1 day, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.cleaner.dedupe.buffer.size: {"min":1048576,"max":2147483647,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 MiB to 2^31-1 bytes, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
log.cleaner.erase.max.lag.ms: {"min":1800000,"max":31536000000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"30 minutes to 365 days, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
log.cleaner.io.max.bytes.per.second: {"min":1048576,"max":9007199254740991,"pattern":"^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$","allowed":"1 MiB or more, as an integer or a size such as 512KiB, 64MiB, 10GiB or 500MB"}
max.connections.per.ip: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
max.connections.per.user: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
max.connection.creation.rate: {"min":1,"max":2147483647,"pattern":"^[0-9]+$","allowed":"an integer, 1 to 2^31-1"}
controlled.shutdown.timeout.ms: {"min":0,"max":600000,"pattern":"^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$","allowed":"0 to 10 minutes, as an integer or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w"}
