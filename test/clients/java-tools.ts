// The classes behind the scripts in bin/ of a Kafka release.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import type { CommandLine } from '../../benchmarks/peers/processes.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import type { Driver, SaslLogin } from './driver.ts'
import type { Program } from './programs.ts'
import { parseHeaders, type StoredRecord, type TestRecord } from './records.ts'
import { shareToolSteps } from './share-tools.ts'
import { PARTITIONS, type Testbed, TOPIC } from './testbed.ts'
import { startProducer } from './transaction-scenario.ts'

const GROUPS = 'consumer.group.ConsumerGroupCommand'
const PRINTED = /^CreateTime:(\d+)\tPartition:(\d+)\tOffset:(\d+)\t(?:NO_HEADERS)?(.*)\t(.*)\t(.*)$/

/** Takes the class and its arguments as one text, and then arguments that may hold spaces. */
type Tool = (words: string, ...more: readonly string[]) => Promise<string>

const each = (flag: string, values: readonly string[]): string =>
  values.map((value) => `${flag} ${value}`).join(' ')

function lineOf({ key, value, headers }: TestRecord): string {
  const pairs = headers.map(([name, bytes]) => `${name}:${bytes ?? 'NULL'}`).join(',')
  return `${pairs || 'NULL'}\t${key ?? 'NULL'}\t${value ?? 'NULL'}\n`
}

function recordOf([, timestampMs, partition, offset, headers, key, value]: RegExpExecArray): StoredRecord {
  return {
    partition: Number(partition),
    offset: Number(offset),
    timestampMs: Number(timestampMs),
    key: key === 'NULL' ? null : key!,
    value: value === 'NULL' ? null : value!,
    headers: parseHeaders(headers!, ':'),
  }
}

/** A file of settings for Java's clients. */
export function loginFile(testbed: Testbed, { mechanism, user, secret }: SaslLogin): string {
  const classes = 'org.apache.kafka.common.security'
  const module = mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule'
  const sasl =
    mechanism === 'OAUTHBEARER'
      ? [
          `sasl.jaas.config=${classes}.oauthbearer.OAuthBearerLoginModule required;`,
          `sasl.login.callback.handler.class=${classes}.oauthbearer.OAuthBearerLoginCallbackHandler`,
          `sasl.oauthbearer.token.endpoint.url=file://${testbed.file('token', secret)}`,
        ]
      : [`sasl.jaas.config=${classes}.${module} required username="${user}" password="${secret}";`]
  const tls = [
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${testbed.caFile}`,
  ]
  return testbed.file('client.properties', [...tls, `sasl.mechanism=${mechanism}`, ...sasl].join('\n'))
}

export function javaTools(testbed: Testbed, java: CommandLine): Driver {
  const { programs } = testbed
  let security: readonly string[] = []
  const command = (words: string): CommandLine => [
    ...java,
    ...`org.apache.kafka.tools.${words} --bootstrap-server ${testbed.brokers}`.split(' '),
    ...security,
  ]
  const tool: Tool = (words, ...more) => programs.run([...command(words), ...more])
  const members: Program[] = []
  return {
    login(login) {
      security = ['--command-config', loginFile(testbed, login)]
    },
    ...accessCalls(tool),
    create: () =>
      tool(`TopicCommand --create --topic ${TOPIC} --partitions ${PARTITIONS} --replication-factor 3`),
    produce(codec, records) {
      const reader = each('--reader-property', ['parse.key=true', 'parse.headers=true', 'null.marker=NULL'])
      const words = `ConsoleProducer --topic ${TOPIC} --compression-codec ${codec} --request-timeout-ms 30000 --message-send-max-retries 100 ${reader}`
      return programs.run(command(words), records.map(lineOf).join(''))
    },
    join({ group, protocol, readCommitted, onRecord }) {
      const fields = ['timestamp', 'partition', 'offset', 'headers', 'key'].map(
        (field) => `print.${field}=true`,
      )
      const settings = [`group.protocol=${protocol}`, 'auto.commit.interval.ms=500']
      if (protocol === 'classic') settings.push('heartbeat.interval.ms=500')
      if (readCommitted)
        settings.push(
          'isolation.level=read_committed',
          `max.partition.fetch.bytes=${readCommitted.fetchBytes}`,
        )
      const options = `${each('--formatter-property', [...fields, 'null.literal=NULL'])} ${each('--command-property', settings)}`
      const words = `consumer.ConsoleConsumer --topic ${TOPIC} --group ${group} --from-beginning ${options}`
      members.push(
        programs.start(command(words), (line) => {
          const found = PRINTED.exec(line)
          if (found === null) programs.note(line)
          else onRecord(recordOf(found))
        }),
      )
    },
    async leave() {
      const owned = new RegExp(`${TOPIC} +\\d+ +(\\d+) +\\1 +0 .* /127.0.0.1 +console-consumer`, 'g')
      await testbed.until(
        'kafka-consumer-groups shows the owners, and no lag',
        async () => (await tool(`${GROUPS} --describe --all-groups`)).match(owned)?.length === PARTITIONS,
      )
      await Promise.all(members.splice(0).map((member) => member.stop()))
    },
    reset: (group, offset) =>
      tool(`${GROUPS} --reset-offsets --group ${group} --topic ${TOPIC} --to-offset ${offset} --execute`),
    async delete(groups) {
      await tool(`${GROUPS} --delete ${each('--group', groups)}`)
      await tool(`TopicCommand --delete --topic ${TOPIC}`)
    },
    withTransactions: { 'kafka-transactions': () => administerTransaction(testbed, java) },
    withQueues: shareToolSteps(testbed, command),
    more: furtherTools(testbed, tool),
  }
}

function furtherTools(testbed: Testbed, tool: Tool): NonNullable<Driver['more']> {
  return {
    'kafka-configs': () => configure(testbed, tool),
    'kafka-reassign-partitions': () => reassign(testbed, tool),
    'kafka-producer-perf-test': async () => {
      const words = `ProducerPerformance --topic ${TOPIC} --num-records ${testbed.records} --record-size 100 --throughput -1`
      assert.match(await tool(words), new RegExp(`^${testbed.records} records sent.*99.9th`, 'm'))
    },
    'kafka-consumer-perf-test': async () => {
      const all = testbed.log.flat().length + testbed.records
      const printed = await tool(`ConsumerPerformance --topic ${TOPIC} --num-records ${all} --timeout 120000`)
      assert.match(printed, new RegExp(`, ${all}, `))
    },
  }
}

function accessCalls(tool: Tool): Pick<Driver, 'grant' | 'revoke'> {
  const configs = (user: string, words: string): Promise<string> =>
    tool(`ConfigCommand --entity-type users --entity-name ${user} ${words}`)
  return {
    async grant(user, password, group) {
      await configs(user, `--alter --add-config SCRAM-SHA-512=[password=${password}]`)
      await configs(user, '--alter --add-config producer_byte_rate=1000000')
      await tool(
        `AclCommand --add --allow-principal User:${user} --producer --consumer --topic ${TOPIC} --group ${group}`,
      )
    },
    async revoke(user, group) {
      assert.match(
        await configs(user, '--describe'),
        /producer_byte_rate=1000000.*SCRAM-SHA-512=iterations=4096/s,
      )
      assert.equal((await tool('AclCommand --list')).split(`principal=User:${user}, host=*`).length - 1, 5)
      await tool(`AclCommand --remove --force --topic ${TOPIC} --group ${group}`)
      await configs(user, '--alter --delete-config producer_byte_rate')
      await configs(user, '--alter --delete-config SCRAM-SHA-512')
    },
  }
}

async function administerTransaction(testbed: Testbed, java: CommandLine): Promise<void> {
  const tool = (words: string): Promise<string> =>
    testbed.programs.run([
      ...java,
      ...`org.apache.kafka.tools.TransactionsCommand --bootstrap-server ${testbed.brokers} ${words}`.split(
        ' ',
      ),
    ])
  const socket = await KafkaSocket.open(testbed.brokers)
  const producer = await startProducer(testbed, socket, 'stuck')
  await producer.write('lost')
  assert.match(await tool('list'), new RegExp(`stuck\\s+1\\s+${producer.identity.producerId}\\s+Ongoing`))
  assert.match(await tool('describe --transactional-id stuck'), new RegExp(`Ongoing.*${TOPIC}-0`))
  // The tool finds the producer with DescribeProducers. Its transaction is not hanging, so the marker is refused.
  await assert.rejects(tool(`abort --topic ${TOPIC} --partition 0 --start-offset 0`))
  await testbed.until('the broker has logged the reason', () =>
    readFileSync(testbed.cluster.node(1).logFile, 'utf8').includes('is not hanging'),
  )
  await tool('forceTerminateTransaction --transactionalId stuck')
  assert.equal(await producer.end('commit'), 90)
  socket.close()
}

async function configure(testbed: Testbed, tool: Tool): Promise<void> {
  await tool(`ConfigCommand --topic ${TOPIC} --alter --add-config retention.ms=987654321`)
  await testbed.until(
    'the native client sees the setting',
    async () => (await testbed.admin.describeTopic(TOPIC)).configs['retention.ms'] === '987654321',
  )
  await testbed.until('the tool shows the setting', async () =>
    (await tool(`ConfigCommand --topic ${TOPIC} --describe`)).includes('retention.ms=987654321'),
  )
}

/** Takes a replica away and gives it back, which copies the partition. */
async function reassign(testbed: Testbed, tool: Tool): Promise<void> {
  const withPlan = (action: string, replicas: readonly number[]): Promise<string> => {
    const plan = JSON.stringify({ version: 1, partitions: [{ topic: TOPIC, partition: 0, replicas }] })
    return tool(
      `reassign.ReassignPartitionsCommand ${action}`,
      '--reassignment-json-file',
      testbed.file('plan.json', plan),
    )
  }
  for (const replicas of [
    [3, 1],
    [3, 2, 1],
  ]) {
    await withPlan('--execute --additional', replicas)
    await testbed.until(`the replicas are ${replicas.join()}`, async () => {
      const { replicas: now, isr } = (await testbed.admin.describeTopic(TOPIC)).partitions[0]!
      return now.join() === replicas.join() && isr.length === replicas.length
    })
  }
  await testbed.until('the tool sees the move completed', async () =>
    (await withPlan('--verify', [3, 2, 1])).includes('is completed'),
  )
  await testbed.until('kafka-topics shows the replicas', async () =>
    /Partition: 0\s+Leader: \d\s+Replicas: 3,2,1/.test(
      await tool(`TopicCommand --describe --topic ${TOPIC}`),
    ),
  )
}
