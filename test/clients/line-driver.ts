// Drives a library through its program in drivers/. The last arguments are the brokers, the topic and its number of partitions.
// The program reads one command a line and answers each with `done`; an error ends it.
//
//   create | produce CODEC FILE | join GROUP PROTOCOL MEMBER [FETCH-BYTES] | leave | reset GROUP OFFSET | delete GROUP...
//   login MECHANISM USER SECRET CA-FILE | transact GROUP OUTCOME... | share NAME MODE MEMBER | schedule TOPIC DUE-MS VALUE
//
// A record is the line `TIMESTAMP KEY VALUE NAME=VALUE...`, with bytes in hex and `-` for null. Members print each record
// behind `MEMBER PARTITION OFFSET`. Members of share groups print `delivery MEMBER COUNT POLL-SIZE TIME VALUE`, with text.
import type { CommandLine } from '../../benchmarks/peers/processes.ts'
import type { Driver, Membership, ShareMembership } from './driver.ts'
import { type Bytes, bufferOf, type StoredRecord, type TestRecord } from './records.ts'
import { PARTITIONS, type Testbed, TOPIC } from './testbed.ts'

const hexOf = (bytes: Bytes): string => bufferOf(bytes)?.toString('hex') ?? '-'
const fromHex = (hex: string): Bytes => (hex === '-' ? null : Buffer.from(hex, 'hex').toString('latin1'))

function lineOf({ timestampMs, key, value, headers }: TestRecord): string {
  return [
    timestampMs,
    hexOf(key),
    hexOf(value),
    ...headers.map(([name, bytes]) => `${name}=${hexOf(bytes)}`),
  ].join(' ')
}

function recordOf(line: string): StoredRecord {
  const [, partition, offset, timestampMs, key, value, ...pairs] = line.split(' ')
  return {
    partition: Number(partition),
    offset: Number(offset),
    timestampMs: Number(timestampMs),
    key: fromHex(key!),
    value: fromHex(value!),
    headers: pairs.map((pair) => pair.split('=')).map(([name, hex]) => [name!, fromHex(hex!)]),
  }
}

/** Calls that only one program has. */
export type OwnCalls = (
  ask: (...words: readonly string[]) => Promise<void>,
  testbed: Testbed,
) => Partial<Driver>

function reportDelivery(members: readonly ShareMembership[], line: string): void {
  const [, member, deliveryCount, pollSize, atMs, value] = line.split(' ')
  members[Number(member)]!.onDelivery({
    deliveryCount: Number(deliveryCount),
    pollSize: Number(pollSize),
    atMs: Number(atMs),
    value: value!,
  })
}

export function lineDriver(testbed: Testbed, command: CommandLine, own?: OwnCalls): Driver {
  const members: Membership[] = []
  const shareMembers: ShareMembership[] = []
  const waiting: (() => void)[] = []
  const program = testbed.programs.start([...command, testbed.brokers, TOPIC, String(PARTITIONS)], (line) => {
    if (line === 'done') waiting.shift()!()
    else if (/^\d+ \d+ \d+ /.test(line)) members[Number.parseInt(line, 10)]!.onRecord(recordOf(line))
    else if (line.startsWith('delivery ')) reportDelivery(shareMembers, line)
    else testbed.programs.note(line)
  })
  const ask = (...words: readonly (string | number)[]): Promise<void> =>
    new Promise((resolve) => {
      waiting.push(resolve)
      program.write(`${words.join(' ')}\n`)
    })
  return {
    login: ({ mechanism, user, secret }) => ask('login', mechanism, user, secret, testbed.caFile),
    create: () => ask('create'),
    produce: (codec, records) =>
      ask('produce', codec, testbed.file('records', records.map(lineOf).join('\n'))),
    join: (member) =>
      ask(
        'join',
        member.group,
        member.protocol,
        members.push(member) - 1,
        ...(member.readCommitted ? [member.readCommitted.fetchBytes] : []),
      ),
    transact: (group, outcomes) => ask('transact', group, ...outcomes),
    share: (member) => ask('share', member.name, member.mode, shareMembers.push(member) - 1),
    schedule: (topic, dueMs, value) => ask('schedule', topic, dueMs, value),
    leave: () => ask('leave'),
    reset: (group, offset) => ask('reset', group, offset),
    delete: (groups) => ask('delete', ...groups),
    ...own?.(ask, testbed),
  }
}
