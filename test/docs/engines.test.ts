import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { packageFile } from '../../src/server/package-files.ts'

const read = (path: string): string => readFileSync(packageFile(path), 'utf8')

it.each([
  ['Kafka Streams', 'kafka', 'kafka-streams'],
  ['Kafka Connect', 'connect', 'connect-runtime'],
  ['MirrorMaker 2', 'connect', 'connect-mirror'],
  ['Debezium', 'debezium', 'debezium-connector-postgres'],
  ['Flink', 'flink', 'flink-clients'],
])('the table of engines: %s -> the version that the tests pin', (engine, jars, artifact) => {
  const pom = read(`test/engines/jars/${jars}/pom.xml`)
  const version = new RegExp(`>${artifact}</artifactId>\\s*<version>([^<]+)`).exec(pom)![1]
  expect(read('docs/reference/tested-kafka-clients.md')).toContain(`| ${engine} | ${version} |`)
})
