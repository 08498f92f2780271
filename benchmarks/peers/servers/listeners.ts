// Kafka and Vltava get one listener for brokers and one for clients, so that each can advertise its own link.
import { freePorts } from '../../../dist/cli/local/ports.js'
import type { Links } from './servers.js'

/** Each list has an entry for each broker. */
export interface Listeners {
  readonly bound: readonly string[]
  readonly advertised: readonly string[]
  /** As advertised, like `clientPorts`. */
  readonly brokerPorts: readonly number[]
  readonly clientPorts: readonly number[]
}

export async function linkedListeners(boundForBrokers: readonly number[], links: Links): Promise<Listeners> {
  const boundForClients = await freePorts(boundForBrokers.length)
  const brokerPorts = await links.brokers.proxy(boundForBrokers)
  const clientPorts = (await links.clients?.proxy(boundForClients)) ?? boundForClients
  const values = (brokers: readonly number[], clients: readonly number[]): readonly string[] =>
    brokers.map((port, i) => `BROKERS://127.0.0.1:${port},CLIENTS://127.0.0.1:${clients[i]}`)
  return {
    bound: values(boundForBrokers, boundForClients),
    advertised: values(brokerPorts, clientPorts),
    brokerPorts,
    clientPorts,
  }
}
