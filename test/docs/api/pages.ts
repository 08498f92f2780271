// The pages of the client API reference, and which exports belong to each.
import type { Export } from './public-api.ts'

export interface Page {
  /** In docs/reference/client/. */
  readonly file: string
  readonly title: string
  /** For the table in the index. */
  readonly purpose: string
  readonly intro: string
  /** Matches the source files of its exports. An export belongs to the last page that matches. */
  readonly sources: RegExp
  /** The exports that open the page, in order. Each must have an `@example`, unless it is a type of options. */
  readonly main: readonly string[]
  /** Lists methods in a table, without a section for each. */
  readonly isCompact?: true
}

/** The name of an instance in signatures, where `receiverName` cannot derive it. */
export const RECEIVERS: Readonly<Record<string, string>> = {
  ScenarioCluster: 'sim.cluster',
  Simulation: 'sim',
  Transaction: 'tx',
  WorkerTransaction: 'tx',
}

/** The sections of the index. A page belongs to the last one that matches. */
export const SECTIONS: readonly { readonly title: string; readonly files: RegExp }[] = [
  { title: 'The main API', files: /./ },
  { title: 'The low-level API', files: /^(?:producer|consumer|group-consumer|session)\.md$/ },
  { title: 'Administration', files: /^admin/ },
  { title: 'Testing and embedding', files: /^(?:test|simulation|server)/ },
]

const guide = (title: string, file: string): string => `[${title}](../../guides/${file}.md)`

export const PAGES: readonly Page[] = [
  {
    file: 'client.md',
    title: 'Client',
    purpose: 'Connect to a cluster, with authentication, TLS and logging.',
    intro: `A client holds the connections to one cluster. Everything else is created from it. For a walkthrough, see ${guide('the guide to the client', 'client')}.`,
    sources: /^src\/(?:client\/(?:client|node|common\/.*)|base\/.*|model\/ids)\.ts$/,
    main: ['createClient', 'Client'],
  },
  {
    file: 'topic.md',
    title: 'Typed topic',
    purpose: 'Create a topic, and send and read typed values.',
    intro: `A typed topic encodes and validates values with [a codec](codecs.md). For a walkthrough, see ${guide('Typed topics', 'typed-topics')}.`,
    sources: /^src\/client\/(?:typed|keys|group-wait)\//,
    main: ['Topic', 'TopicOptions'],
  },
  {
    file: 'codecs.md',
    title: 'Codecs',
    purpose: 'Encode values as JSON, text, bytes, MessagePack or a format of your own.',
    intro: `A codec converts the keys or values of [a typed topic](topic.md) to bytes and back. For a walkthrough, see ${guide('Serialization', 'serialization')}.`,
    sources: /^src\/client\/typed\/codecs\/(?:codec|\w+-codecs?)\.ts$/,
    main: ['json', 'text', 'bytes', 'msgpack', 'Codec'],
  },
  {
    file: 'worker.md',
    title: 'Worker',
    purpose: 'Process each record in a consumer group, with concurrency, retries and dead letters.',
    intro: `[\`topic.consume()\`](topic.md#topicconsume) starts a worker, and takes [these options](#workeroptions). [\`topic.consumeBatches()\`](topic.md#topicconsumebatches) takes [these](#batchworkeroptions). For a walkthrough, see ${guide('Consuming', 'consuming')}.`,
    sources: /^src\/client\/typed\/workers\/(?:worker|batch-)/,
    main: ['Worker', 'WorkerOptions'],
  },
  {
    file: 'queue-worker.md',
    title: 'Queue worker',
    purpose: 'Process records as jobs, each with its own lock, retries and acknowledgement.',
    intro: `[\`topic.work()\`](topic.md#topicwork) starts a queue worker, and takes [these options](#queueworkeroptions). For a walkthrough, see ${guide('Queues', 'queues')}.`,
    sources: /^src\/(?:client\/(?:typed\/(?:\w+\/)?(?:queue-worker|job[-.])|queues\/)|model\/queues\/jobs\.)/,
    main: ['QueueWorker', 'QueueWorkerOptions'],
  },
  {
    file: 'dead-letters.md',
    title: 'Dead letters',
    purpose: 'List the records that workers gave up on, and replay them.',
    intro: `\`client.deadLetters\` does from code what \`vltava dlq\` does from a shell. For a walkthrough, see ${guide('Dead letters', 'dead-letters')}.`,
    sources: /^src\/(?:client\/(?:dead-letters\/|groups\/dead-letter-)|model\/queues\/dead-letter-)/,
    main: ['DeadLetters'],
  },
  {
    file: 'http.md',
    title: 'HTTP handler',
    purpose: 'Serve records, keys and resumable streams from your own server.',
    intro: `\`vltava/http\` has one function. For a walkthrough, see ${guide('the guide to HTTP', 'http')}. [The HTTP reference](../http.md) has the routes.`,
    sources: /^src\/http\//,
    main: ['createHandler', 'HandlerOptions'],
  },
  {
    file: 'producer.md',
    title: 'Producer',
    purpose: 'Send bytes or strings to any topic, with control over batching, acks and compression.',
    intro: `[\`client.producer()\`](client.md#clientproducer) creates a producer, and takes [these options](#produceroptions). It is part of ${guide('the low-level API', 'low-level-api')}.`,
    sources: /^src\/(?:client\/(?:producer\/|common\/records)|formats\/record\/)/,
    main: ['Producer', 'ProducerOptions'],
  },
  {
    file: 'transactions.md',
    title: 'Transaction',
    purpose: 'Write records and offsets atomically.',
    intro: `[\`client.transaction()\`](client.md#clienttransaction) runs a transaction, and takes [these options](#transactionoptions). For a walkthrough, see ${guide('Transactions', 'transactions')}.`,
    sources: /^src\/(?:client|model)\/transactions\//,
    main: ['Transaction', 'TransactionOptions'],
  },
  {
    file: 'consumer.md',
    title: 'Consumer',
    purpose: 'Read one topic without a group, from a position that you choose.',
    intro: `[\`client.consumer({ topic })\`](client.md#clientconsumer) creates a standalone consumer, and takes [these options](#consumeroptions). It is part of ${guide('the low-level API', 'low-level-api')}.`,
    sources: /^src\/client\/(?:consumer\/|cluster\/start-position)/,
    main: ['Consumer', 'ConsumerOptions'],
  },
  {
    file: 'group-consumer.md',
    title: 'Group consumer',
    purpose: 'Read several topics in a consumer group, with control over commits and rebalances.',
    intro: `[\`client.consumer({ group, topics })\`](client.md#clientconsumer) creates a group consumer, and takes [these options](#groupconsumeroptions). It is part of ${guide('the low-level API', 'low-level-api')}.`,
    sources: /^src\/client\/groups\/(?!dead-letter-)/,
    main: ['GroupConsumer', 'GroupConsumerOptions'],
  },
  {
    file: 'session.md',
    title: 'Sessions and reads',
    purpose: 'Read your own writes from any replica, in a single request.',
    intro: `A session gives one user read-your-writes and monotonic reads on any replica. For a walkthrough, see ${guide('Reading from replicas', 'reading-from-replicas')}.`,
    sources: /^src\/client\/(?:session|reads)\//,
    main: ['Session'],
  },
  {
    file: 'admin.md',
    title: 'Admin',
    purpose: 'Manage topics, configs, partitions and replicas.',
    intro: '`client.admin` does from code what [the commands](../cli.md) do from a shell.',
    sources:
      /^src\/model\/(?:problems|standby\/move-progress)|^src\/client\/(?:admin\/|cluster\/(?:cluster-|partition-offsets))/,
    main: ['Admin'],
  },
  {
    file: 'admin-groups.md',
    title: 'Admin for consumer groups',
    purpose: 'List groups, see their lag, reset their committed offsets, and change their configs.',
    intro: '`client.admin.groups` does from code what `vltava group` does from a shell.',
    sources: /^src\/client\/admin\/group-/,
    main: ['GroupAdmin'],
  },
  {
    file: 'admin-queues.md',
    title: 'Admin for queues',
    purpose: 'List queues and their jobs, retry jobs, and pause, pin or reset a queue.',
    intro: '`client.admin.queues` does from code what `vltava queue` does from a shell.',
    sources: /^src\/(?:client\/admin\/queues\/|model\/queues\/(?:job-states|queue-policy|share-state))/,
    main: ['QueueAdmin'],
  },
  {
    file: 'admin-timers.md',
    title: 'Admin for timers',
    purpose: 'List and count delayed records.',
    intro: `\`client.admin.timers\` does from code what \`vltava timer list\` does from a shell. For a walkthrough, see ${guide('Delayed delivery', 'delayed-delivery')}.`,
    sources: /^src\/(?:client\/admin\/timer-|model\/timers\.)/,
    main: ['TimerAdmin'],
  },
  {
    file: 'admin-backups.md',
    title: 'Admin for backups and restores',
    purpose: 'Create, verify and delete backups, restore from them, and take over the object store.',
    intro:
      '`client.admin.backups`, `restores` and `store` do from code what `vltava backup`, `vltava restore` and `vltava store` do from a shell.',
    sources: /^src\/client\/admin\/object-storage\//,
    main: ['BackupAdmin', 'RestoreAdmin', 'StoreAdmin'],
  },
  {
    file: 'admin-transactions.md',
    title: 'Admin for transactions',
    purpose: 'List open and hanging transactions, and abort them.',
    intro: '`client.admin.transactions` does from code what `vltava transaction` does from a shell.',
    sources: /^src\/client\/admin\/transaction/,
    main: ['TransactionAdmin'],
  },
  {
    file: 'admin-access.md',
    title: 'Admin for users, ACLs, quotas and tokens',
    purpose: 'Manage authentication, permissions and rate limits.',
    intro:
      'These calls manage who may connect and what they may do. For the setup, see [Security](../../operations/security.md).',
    sources: /^src\/(?:client\/admin\/(?:user|acl|quota|token|permissions)|model\/(?:users|acls|quotas))/,
    main: ['UserAdmin', 'AclAdmin', 'QuotaAdmin', 'TokenAdmin'],
  },
  {
    file: 'admin-cluster.md',
    title: 'Admin for brokers and the controller quorum',
    purpose: 'Drain and decommission brokers, and change the voters.',
    intro: 'These calls do from code what `vltava broker` and `vltava quorum` do from a shell.',
    sources: /^src\/client\/admin\/(?:broker|drain|quorum)-/,
    main: ['BrokerAdmin', 'QuorumAdmin'],
  },
  {
    file: 'errors.md',
    title: 'Errors',
    purpose: 'Tell errors apart, and know whether a retry can help.',
    intro: '[The table of error codes](../errors.md) says what each code means.',
    sources: /^src\/(?:model\/error|client\/groups\/permanent-error)/,
    main: ['VltavaError', 'PermanentError'],
  },
  {
    file: 'table.md',
    title: 'Table',
    purpose: 'Keep the latest value of each key in memory.',
    intro:
      '`topic.table()` opens a table. With the reader, use `openTable` from `vltava/client/table`. [Table behavior](../table-behavior.md) gives the guarantees and limits.',
    sources: /^src\/client\/table\b/,
    main: ['Table', 'TableSnapshot', 'openTable'],
  },
  {
    file: 'reader.md',
    title: 'Reader',
    purpose: 'Read a topic in a browser, with a small bundle.',
    intro: `\`vltava/client/reader\` is a small client that only reads. The index lists [all its exports](../client-api.md#vltavaclientreader). For a walkthrough, see ${guide('Browsers', 'browsers')}.`,
    sources: /^src\/client\/reader\b/,
    main: ['createReader', 'Reader', 'ReaderTopic'],
  },
  {
    file: 'testing.md',
    title: 'Test cluster',
    purpose: 'Run a cluster inside a test, advance its time, and kill or cut off its brokers.',
    intro: `These are exports of \`vltava/testing\`. For a walkthrough, see ${guide('Testing', 'testing')}.`,
    sources: /^src\/(?:testing\/|io\/storage\/files\/memory-)/,
    main: ['startCluster', 'TestCluster'],
  },
  {
    file: 'simulation.md',
    title: 'Simulation',
    purpose: 'Run your own code under seeded faults on virtual time.',
    intro: `These are exports of \`vltava/testing\`. For a walkthrough, see ${guide('the guide to simulations', 'simulation')}.`,
    sources: /^src\/(?:testing\/scenario\/|io\/platform\/node\/nondeterministic)/,
    main: ['simulate', 'simulateMany', 'Simulation'],
  },
  {
    file: 'test-doubles.md',
    title: 'Test doubles',
    purpose: 'Collect the log events of a client or a cluster, to check them in a test.',
    intro:
      'Pass a `RecordingLog` of `vltava/testing` as the option `log` of a client or of [a test cluster](testing.md).',
    sources: /^src\/testing\/process\//,
    main: ['RecordingLog'],
    isCompact: true,
  },
  {
    file: 'server.md',
    title: 'Server',
    purpose: 'Run a broker inside your own process.',
    intro: `These are the exports of \`vltava/server\`. For a walkthrough, see ${guide('Embedding', 'embedding')}.`,
    sources: /^src\/server\//,
    main: ['startBroker', 'EmbeddedBroker', 'NodeServer', 'readConfig'],
  },
]

/** Exports that share their source file with those of another page. */
const PAGE_BY_NAME: Readonly<Record<string, string>> = {
  AlterBrokerConfigsOptions: 'admin-cluster.md',
  AlterGroupConfigsOptions: 'admin-groups.md',
  ValidationError: 'errors.md',
  SchemaIssue: 'errors.md',
  ConsumerRecord: 'consumer.md',
  BlockedPartition: 'consumer.md',
  BlockingTransaction: 'consumer.md',
  DelayOptions: 'producer.md',
  DeletedUser: 'admin-timers.md',
  IsolationLevel: 'consumer.md',
  JobState: 'admin-queues.md',
  ListedJobState: 'admin-queues.md',
  TopicPartition: 'consumer.md',
  TransactionState: 'admin-transactions.md',
  WorkerTransaction: 'worker.md',
}

export function pageOf({ name, path }: Export): Page | undefined {
  return PAGES.findLast(({ file, sources }) =>
    name in PAGE_BY_NAME ? file === PAGE_BY_NAME[name] : sources.test(path),
  )
}
