// The topic config with which retention keeps unfinished jobs (ADR 84).
import { shellQuote } from '../../base/printable.ts'

export const WAIT_FOR_QUEUES = 'retention.wait.for.queues'

export function waitsForQueues(configs: ReadonlyMap<string, string>): boolean {
  return configs.get(WAIT_FOR_QUEUES) === 'true'
}

export function waitForQueuesCommand(topic: string): string {
  return `vltava config alter --topic ${shellQuote(topic)} --set ${WAIT_FOR_QUEUES}=true`
}
