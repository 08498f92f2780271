import { UsageError } from './terminal.ts'
import { parseId } from './text-options.ts'

export function parsePartitionName(name: string): { readonly topic: string; readonly partition: number } {
  const at = name.lastIndexOf('/')
  if (at < 1) {
    throw new UsageError(`name the partition as topic/number, such as orders/0, got ${JSON.stringify(name)}`)
  }
  return { topic: name.slice(0, at), partition: parseId(name.slice(at + 1), 'the partition behind the /') }
}
