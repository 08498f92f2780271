import { type Client, createClient, json } from '../../dist/client/node.js'
import { addresses, fail } from '../peers/clients/driver.js'
import type { Processes } from '../peers/processes.js'
import { startVltava } from '../peers/servers/vltava.js'
import { type Driver, newLinks, type Session, type SessionOptions } from './driver.js'

/** Vltava estimates distance from its fastest responses, so each network gets a new cluster, whose delay never changes. */
export function vltavaDriver(group: () => Processes): Driver {
  let cluster: {
    readonly network: string
    readonly processes: Processes
    readonly bootstrap: string
  } | null = null
  return {
    title: 'Vltava',
    lacks: [],
    async open(options) {
      const network = `${options.distance} ${options.roundTripMs}`
      if (cluster?.network !== network) {
        cluster?.processes.end()
        const processes = group()
        const links = newLinks(processes)
        links[options.distance].roundTripMs = options.roundTripMs
        const { ports } = await startVltava({ processes, fsync: true, mayDownload: false, links })
        cluster = { network, processes, bootstrap: addresses(ports)[0]! }
      }
      return open(cluster.bootstrap, options)
    },
  }
}

async function open(bootstrap: string, { operation, name, onHandled }: SessionOptions): Promise<Session> {
  const client = createClient({ bootstrap })
  const codecs = { value: json<number>() }
  const topic = client.topic(name, codecs)
  const orderByKey = operation === 'ordered-key'
  const queue = operation === 'queue' || orderByKey
  await topic.create({ partitions: 3, replicationFactor: 3, keyIndex: operation === 'append', queue })
  const handler = ({ value }: { readonly value: number }): void => onHandled(value)
  if (queue || operation === 'group') {
    const worker = queue
      ? topic.work(name, handler, { concurrency: 100, orderByKey })
      : topic.consume(name, handler, { from: 'beginning' })
    worker.done.catch(fail)
    await worker.ready()
  }
  const partition = orderByKey ? await partitionAwayFromCoordinator(client, name) : null
  const closing: Promise<void>[] = []
  return {
    write(id) {
      if (partition !== null) return topic.send(id, { key: 'k', partition })
      const key = `k${id}`
      if (operation === 'append') return topic.append(key, [id], { ifVersion: null })
      if (operation === 'transaction') return client.transaction((tx) => topic.send(id, { key, tx }))
      if (operation !== 'first-send') return topic.send(id, { key })
      const fresh = createClient({ bootstrap })
      return fresh
        .topic(name, codecs)
        .send(id, { key })
        .finally(() => closing.push(fresh.close()))
    },
    close: () => Promise.all([...closing, client.close()]),
  }
}

/** The usual case, and the slower one. */
async function partitionAwayFromCoordinator({ admin }: Client, name: string): Promise<number> {
  const { coordinator } = await admin.queues.describe(name)
  return (await admin.describeTopic(name)).partitions.findIndex(({ leader }) => leader !== coordinator)
}
