import type { CommandLine } from '../../benchmarks/peers/processes.ts'
import type { Driver } from './driver.ts'
import type { Program } from './programs.ts'
import { parseHeaders, type StoredRecord, type TestRecord } from './records.ts'
import { type Testbed, TOPIC } from './testbed.ts'

/** The lengths tell null from empty. */
const FORMAT = '%p\t%o\t%T\t%K\t%k\t%S\t%s\t%h\n'

function recordOf(line: string): StoredRecord {
  const [partition, offset, timestampMs, keyBytes, key, valueBytes, value, headers] = line.split('\t')
  return {
    partition: Number(partition),
    offset: Number(offset),
    timestampMs: Number(timestampMs),
    key: keyBytes === '-1' ? null : key!,
    value: valueBytes === '-1' ? null : value!,
    headers: parseHeaders(headers!, '='),
  }
}

/** Headers, and whether empty means null, hold for a whole run of kcat. */
function linesByFlags(records: readonly TestRecord[]): ReadonlyMap<string, string> {
  const runs = new Map<string, string>()
  for (const { key, value, headers } of records) {
    const named = headers.map(([name, bytes]) => (bytes === null ? `-H${name}` : `-H${name}=${bytes}`))
    const flags = [key === null || value === null ? '-PZ' : '-P', ...named].join(' ')
    runs.set(flags, `${runs.get(flags) ?? ''}${key ?? ''}\t${value ?? ''}\n`)
  }
  return runs
}

export function kcat(testbed: Testbed): Driver {
  const { brokers, programs } = testbed
  const plain = ['kcat', '-b', brokers, '-m', '60'] as const
  let command: CommandLine = plain
  const members: Program[] = []
  return {
    login({ mechanism, user, secret }) {
      const settings = [
        'security.protocol=SASL_SSL',
        `ssl.ca.location=${testbed.caFile}`,
        `sasl.mechanism=${mechanism}`,
        `sasl.username=${user}`,
        `sasl.password=${secret}`,
      ]
      command = [...plain, '-F', testbed.file('kcat.conf', settings.join('\n'))]
    },
    create: () => programs.run([...command, '-L', '-t', TOPIC]),
    produce(codec, records) {
      const options = ['-t', TOPIC, '-K', '\t', '-z', codec, '-X', 'enable.idempotence=true']
      return Promise.all(
        [...linesByFlags(records)].map(([flags, lines]) =>
          programs.run([...command, ...flags.split(' '), ...options], lines),
        ),
      )
    },
    join({ group, readCommitted, onRecord }) {
      // Without -E, kcat ends when all brokers that it has connected to are down.
      const options = [
        '-E',
        '-u',
        '-f',
        FORMAT,
        '-Xauto.offset.reset=earliest',
        '-Xheartbeat.interval.ms=500',
        ...(readCommitted
          ? [`-Xmax.partition.fetch.bytes=${readCommitted.fetchBytes}`, '-Xauto.commit.interval.ms=500']
          : []),
      ]
      members.push(
        programs.start([...command, ...options, '-G', group, TOPIC], (line) => onRecord(recordOf(line))),
      )
    },
    leave: () => Promise.all(members.splice(0).map((member) => member.stop())),
  }
}
