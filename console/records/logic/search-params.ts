// The search parameters, as stored in the URL.
import { createWebClock } from '../../../src/io/platform/web/web-platform.ts'
import { compileFilter } from './filter.ts'
import type { ReaderOptions, RecordReader } from './reader.ts'
import { Search, type SearchStart } from './search.ts'
import { Tail } from './tail.ts'

/** `time` is in epoch milliseconds, so that a shared URL means the same in every time zone. */
const NAMES = ['from', 'offset', 'time', 'partition', 'key', 'text', 'header', 'json', 'live'] as const

export type SearchParams = Readonly<Record<(typeof NAMES)[number], string>>

export function parseSearchParams(query: URLSearchParams): SearchParams {
  return Object.fromEntries(NAMES.map((name) => [name, query.get(name) ?? ''])) as SearchParams
}

export function isFiltered({ key, text, header, json }: SearchParams): boolean {
  return key + text + header + json !== ''
}

/** Creates a search or a live tail. @throws Error naming the invalid field. */
export function createReader(
  params: SearchParams,
  base: Omit<ReaderOptions, 'partition' | 'filter'>,
): RecordReader {
  const partition = params.partition === '' ? null : parseNonNegativeInt(params, 'partition')
  const options = { ...base, partition, filter: compileFilter(params) }
  return params.live === '' ? new Search(options, searchStart(params)) : new Tail(options, createWebClock())
}

function searchStart(params: SearchParams): SearchStart {
  if (params.from === 'offset') return parseNonNegativeInt(params, 'offset')
  if (params.from === 'time') return { timestampMs: parseNonNegativeInt(params, 'time') }
  return params.from === 'beginning' ? 'beginning' : 'end'
}

function parseNonNegativeInt(params: SearchParams, name: keyof SearchParams): number {
  if (/^\d+$/.test(params[name]) && Number.isSafeInteger(Number(params[name]))) return Number(params[name])
  throw new Error(`The ${name} must be a whole number from 0, not "${params[name]}".`)
}
