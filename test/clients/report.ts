// The table of docs/reference/tested-kafka-clients.md.
import { readFileSync, writeFileSync } from 'node:fs'
import { COMPRESSION_TYPES } from '../../src/formats/record/batch-format.ts'
import { packageFile } from '../../src/server/package-files.ts'
import { table, withSection } from '../docs/markdown.ts'
import type { KafkaClient } from './driver.ts'
import { SHARE_STEP } from './queue-scenario.ts'
import { GROUP_STEPS } from './scenario.ts'

const COLUMNS = [
  'create',
  'produce',
  ...Object.values(GROUP_STEPS),
  SHARE_STEP,
  'transactions',
  'read_committed',
  'reset',
  'delete',
  'login',
  'manage access',
]

export type Outcome = 'yes' | 'FAILS' | 'not run'

export interface Result {
  readonly client: KafkaClient
  readonly version: string
  /** Without the steps for which the client has no call. */
  readonly steps: ReadonlyMap<string, Outcome>
}

function notesOf({ client, steps }: Result): string {
  const further = (outcome: Outcome): readonly string[] =>
    [...steps.keys()].filter((name) => !COLUMNS.includes(name) && steps.get(name) === outcome)
  const lists = {
    'also passes': further('yes'),
    FAILS: further('FAILS'),
    'cannot write': client.cannotWrite ?? [],
    'cannot read': client.cannotRead ?? [],
    'this Node lacks': COMPRESSION_TYPES.filter((codec) => client.codecs?.includes(codec) === false),
  }
  const notes = Object.entries(lists).flatMap(([label, list]) =>
    list.length > 0 ? `${label} ${list.join(', ')}` : [],
  )
  return notes.concat(client.note ?? []).join('; ')
}

export function tableOf(results: readonly Result[]): string {
  return table(
    ['Client', 'Version', ...COLUMNS, 'Notes'],
    results.map((result) => [
      result.client.title,
      result.version,
      ...COLUMNS.map((name) => result.steps.get(name) ?? '-'),
      notesOf(result),
    ]),
  )
}

export function publish(results: readonly Result[], records: number): void {
  const path = packageFile('docs/reference/tested-kafka-clients.md')
  const body = `${tableOf(results)}\n\nEach client wrote ${records.toLocaleString('en')} keyed records, an equal share with each compression codec. A dash means that the client has no such feature.`
  writeFileSync(path, withSection(readFileSync(path, 'utf8'), { path, name: 'clients', body }))
}
