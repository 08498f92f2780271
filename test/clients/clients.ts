import { join } from 'node:path'
import { type CommandLine, outputOf, versionOf } from '../../benchmarks/peers/processes.ts'
import type { Installed, KafkaClient } from './driver.ts'
import { driverFile, goDriver, javaCommand, nodePackages, pinnedIn, pythonPackages } from './installs.ts'
import { javaTools, loginFile } from './java-tools.ts'
import { kcat } from './kcat.ts'
import { lineDriver, type OwnCalls } from './line-driver.ts'
import { NODE_CODECS } from './records.ts'

const CONFLUENT = '@confluentinc/kafka-javascript'
const KAFKA_VERSION = pinnedIn('pom.xml', 'kafka-tools</artifactId>\\s*<version>')

function library(version: string, command: CommandLine, own?: OwnCalls): Installed {
  return { version, start: (testbed) => lineDriver(testbed, command, own) }
}

async function nodeLibrary(name: string, driver: string): Promise<Installed> {
  return library(pinnedIn('package.json', `"${name}": "\\D*`), [
    process.execPath,
    driverFile(driver),
    await nodePackages(),
  ])
}

/** By their names on the command line. */
export const CLIENTS: Readonly<Record<string, KafkaClient>> = {
  kcat: {
    title: 'kcat',
    protocols: ['classic'],
    cannotWrite: ['timestamps'],
    mechanisms: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
    refusals: [/SASL authentication error/, /authorization failed/i],
    note: 'creates a topic by naming it; takes no token from a file',
    async install() {
      const text = await outputOf(['kcat', '-V'], "install your system's package kcat")
      return { version: /Version (\S+).*(librdkafka \S+)/.exec(text)!.slice(1).join(', '), start: kcat }
    },
  },
  kafkajs: {
    title: 'kafkajs',
    protocols: ['classic'],
    codecs: NODE_CODECS,
    cannotWrite: ['null header values'],
    note: 'needs plug-ins for snappy, lz4 and zstd; a group whose coordinator dies may pause for its `sessionTimeout`',
    install: () => nodeLibrary('kafkajs', 'kafkajs.mjs'),
  },
  platformatic: {
    title: '@platformatic/kafka',
    protocols: ['classic', 'consumer'],
    note: 'its stream may fail when a broker dies, and the test then makes a new consumer',
    // 1.35 serves the comparison of codecs only: its consumer never looks for another coordinator.
    async install() {
      await versionOf(process.execPath, '22.22')
      return nodeLibrary('platformatic-2', 'platformatic.mjs')
    },
  },
  confluent: {
    title: 'confluent-kafka-javascript',
    commitsOnlyRecords: true,
    protocols: ['classic', 'consumer'],
    cannotWrite: ['null header values'],
    cannotRead: ['null header values'],
    async install() {
      const directory = await nodePackages()
      const probe = `require(${JSON.stringify(join(directory, 'node_modules', CONFLUENT))}).librdkafkaVersion`
      const inside = await outputOf([process.execPath, '-p', probe], '').catch(() => {
        throw new Error(
          `its binary for this Node is missing; run "npm rebuild --prefix ${directory} ${CONFLUENT}"`,
        )
      })
      const driver = await nodeLibrary(CONFLUENT, 'confluent.mjs')
      return { ...driver, version: `${driver.version}, librdkafka ${inside.trim()}` }
    },
  },
  'kafka-python': {
    title: 'kafka-python',
    protocols: ['classic'],
    cannotWrite: ['null header values'],
    install: async () =>
      library(pinnedIn('requirements.txt', 'kafka-python=='), [
        'env',
        `PYTHONPATH=${await pythonPackages()}`,
        'python3',
        driverFile('kafka-python.py'),
      ]),
  },
  'java-tools': {
    title: "Kafka's tools",
    hasShareGroups: true,
    catchesUpFirst: 'consumer',
    protocols: ['classic', 'consumer'],
    cannotWrite: ['timestamps', 'bytes that are not text'],
    // Each one costs a JVM, and the Java client tries them all.
    mechanisms: ['SCRAM-SHA-512'],
    note: 'the columns use the console producer and consumer, kafka-topics, kafka-consumer-groups, kafka-acls and kafka-configs',
    async install() {
      const java = await javaCommand()
      return { version: KAFKA_VERSION, start: (testbed) => javaTools(testbed, java) }
    },
  },
  java: {
    title: 'Java client',
    hasShareGroups: true,
    catchesUpFirst: 'consumer',
    protocols: ['classic', 'consumer'],
    install: async () =>
      library(KAFKA_VERSION, [...(await javaCommand()), driverFile('java-client.java')], (ask, testbed) => ({
        login: (login) => ask('settings', loginFile(testbed, login)),
      })),
  },
  'franz-go': {
    title: 'franz-go',
    hasShareGroups: true,
    commitsOnlyRecords: true,
    protocols: ['classic', 'consumer'],
    install: async () =>
      library(pinnedIn('go.mod', 'franz-go v'), [await goDriver()], (ask) => ({
        grant: (...words) => ask('grant', ...words),
        revoke: (user) => ask('revoke', user),
      })),
  },
}
