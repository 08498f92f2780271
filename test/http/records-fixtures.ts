import type { Caller, Result } from './http-scene.ts'

export const LINES = { 'content-type': 'application/x-ndjson' }
export const PLAIN = { configs: { 'key.index': 'false' } }

export const valuesOf = ({ json: records }: Pick<Result, 'json'>): string[] =>
  records.map(({ value }: { value: string }) => value)
export const stored = async (caller: Caller): Promise<string[]> => valuesOf(await caller.get('t/records'))
