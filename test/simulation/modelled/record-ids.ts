// Each record carries its id in a header, which tombstones and dead letters have too.
import type { ProducerHeader } from '../../../src/client/common/records.ts'
import type { RecordView } from '../../../src/formats/record/batch-reader.ts'

const decoder = new TextDecoder()

export function idHeaders(id: string): readonly ProducerHeader[] {
  return [{ key: 'id', value: id }]
}

/** Empty for a record without an id. */
export function recordId({ headers }: Pick<RecordView, 'headers'>): string {
  return decoder.decode(headers.find(({ key }) => key === 'id')?.value ?? undefined)
}
