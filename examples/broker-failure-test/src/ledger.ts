// The code under test. It takes a client as an argument, so a test can pass one from a test cluster.
import { type Client, json } from 'vltava/client'

export interface Payment {
  id: string
  cents: number
}

/** Stands in for a database. */
export interface Ledger {
  balance: number
  booked: Set<string>
}

export function paymentsTopic(client: Client) {
  return client.topic('payments', { value: json<Payment>() })
}

export function startBookkeeper(client: Client, ledger: Ledger) {
  return paymentsTopic(client).consume('bookkeeper', ({ value }) => {
    // After a failure, a record can be delivered again.
    if (ledger.booked.has(value.id)) return
    ledger.booked.add(value.id)
    ledger.balance += value.cents
  })
}
