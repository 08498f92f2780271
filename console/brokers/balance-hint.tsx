import type { VNode } from 'preact'
import { shellQuote } from '../../src/base/display.ts'
import type { BrokerListing } from '../../src/client/browser.ts'
import { Command } from '../ui/copy.tsx'
import { underusedBroker } from './underused-broker.ts'

/** Suggests a balance while a broker has far fewer replicas than the others, as a new one has. */
export function BalanceHint({ brokers }: { readonly brokers: readonly BrokerListing[] }): VNode | null {
  const broker = underusedBroker(brokers)
  return (
    broker && (
      <div class="notice">
        <strong>Broker {broker.id} hosts far fewer replicas than the others</strong>
        Existing partitions do not move by themselves. See what a balance would move:
        <Command text={`vltava cluster balance --dry-run --bootstrap ${shellQuote(broker.url)}`} />
      </div>
    )
  )
}
