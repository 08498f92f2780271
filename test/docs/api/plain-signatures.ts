// Some methods compute their parameters and results from what the compiler infers, which is unreadable in a reference. Their pages
// show these forms of the call instead.

const CONSUMER = (callee: string): readonly string[] => [
  `${callee}(options: GroupConsumerOptions): GroupConsumer`,
  `${callee}(options: ConsumerOptions): Consumer`,
]

/** By the method, and then by the index of its overload. */
const FORMS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  'client.consumer': [CONSUMER('client.consumer')],
  'session.consumer': [CONSUMER('session.consumer')],
  'admin.standbys.add': [['admin.standbys.add(options: StandbyOptions | AddStandbysOptions): Promise<void>']],
  'producer.send': [
    ['producer.send(record: ProducerRecord): Promise<Receipt>'],
    [
      'producer.send(record: ProducerRecord, options: AbortOptions): Promise<Receipt>',
      'producer.send(record: ProducerRecord, options: AbortOptions & DelayOptions): Promise<string>',
    ],
  ],
  'topic.send': [
    [
      'topic.send(value: ValueInput, options?: SendOptions<KeyInput>): Promise<Receipt>',
      'topic.send(value: ValueInput, options: SendOptions<KeyInput> & DelayOptions): Promise<string>',
      'topic.send(value: ValueInput, options: SendWithIdOptions<KeyInput>): Promise<AppendReceipt>',
    ],
  ],
  'topic.sendAll': [
    [
      'topic.sendAll(records: Iterable<OutgoingRecord>, options?: SendAllOptions): Promise<Receipt[]>',
      'topic.sendAll(\n  records: Iterable<OutgoingRecord & DelayOptions>,\n  options?: SendAllOptions & { delay?, at? },\n): Promise<string[]>',
      'topic.sendAll(\n  records: Iterable<{ value: ValueInput } & SendWithIdOptions>,\n  options?: { delay?, at?, retry?, timeout?, signal? },\n): Promise<AppendReceipt[]>',
    ],
  ],
  'topic.update': [
    [
      'topic.update(\n  key: KeyInput,\n  change: (value: Value | null) => ValueInput | Unchanged | PromiseLike<ValueInput | Unchanged>,\n  options?: UpdateOptions,\n): Promise<UpdateReceipt<Value> | UnchangedResult<Value>>',
    ],
  ],
  'topic.consume': [
    [
      'topic.consume(group: string, handler: WorkerHandler, options?: WorkerOptions): Worker',
      'topic.consume(group: string, handler: ExactlyOnceHandler, options: ExactlyOnceWorkerOptions): Worker',
    ],
  ],
  'topic.consumeBatches': [
    [
      'topic.consumeBatches(group: string, handler: BatchHandler, options?: BatchWorkerOptions): Worker',
      'topic.consumeBatches(\n  group: string,\n  handler: ExactlyOnceBatchHandler,\n  options: ExactlyOnceBatchWorkerOptions,\n): Worker',
    ],
  ],
  'topic.work': [
    [
      'topic.work(group: string, handler: QueueHandler, options?: QueueWorkerOptions): QueueWorker',
      'topic.work(\n  group: string,\n  handler: ResultHandler,\n  options: QueueWorkerOptions & { results },\n): QueueWorker',
    ],
  ],
  'topic.waitForGroup': [
    [
      'topic.waitForGroup(\n  group: string,\n  receipts: AwaitedRecord | readonly AwaitedRecord[] | undefined,\n  options?: WaitForGroupOptions,\n): Promise<void>',
      'topic.waitForGroup(group: string, options?: WaitForGroupOptions): Promise<void>',
    ],
  ],
}

/** null if the signature is readable as it is declared. */
export function plainSignature(callee: string, overload: number): string | null {
  return FORMS[callee]?.[overload]?.join('\n') ?? null
}
