// Builds the graph in which the checker of a test looks for cycles. The input is a history: the list of what test clients did and observed.
// A process is one such client. An edge means that one operation must precede another (CHK-15, after Elle by K. Kingsbury):
// - `ww`: it wrote a record at a lower offset of the same partition.
// - `wr`: it wrote a record that the other read.
// - `process`: the same client ran it first, and it succeeded (`ok`).
// - `realtime`: it succeeded before the other began.
import type { HistoryValue, TopicPartitionKey } from './history.ts'
import type { HistoryIndex, IndexedOperation } from './history-index.ts'
import type { CompressedSparseRowGraph } from './strong-components.ts'

export const EDGE_KIND_BITS = { ww: 1, wr: 2, process: 4, realtime: 8 } as const

interface DependencyEvidence {
  readonly key: TopicPartitionKey
  readonly value: HistoryValue
}

export interface OperationGraph extends CompressedSparseRowGraph {
  /** Graph node i is `operations[i]`. Higher node numbers are auxiliary nodes that encode real-time order. */
  readonly operations: readonly IndexedOperation[]
  readonly reasons: readonly (DependencyEvidence | null)[]
}

/**
 * Real-time order would need an edge from each completed operation to every later one, which is O(n²). Instead, each completion
 * is a node too, and these form a chain. An operation points to its completion, each completion to the next, and the last
 * completion before an invocation to that operation. This gives the same reachability with three edges per operation.
 * @param wwEdges whether to add edges for the offset order of writes
 */
export function operationGraph(history: HistoryIndex, wwEdges: boolean): OperationGraph {
  // An operation `isCommitted` if it is known to have taken effect: it succeeded, or one of its values was read.
  const operations = history.operations.filter(
    ({ isCommitted, reads, writes }) => isCommitted && reads.length + writes.length > 0,
  )
  const nodes = new Map<IndexedOperation, number>()
  for (const [node, operation] of operations.entries()) nodes.set(operation, node)
  // An operation with an unknown outcome may take effect at any later time, so it has no outgoing real-time edge.
  const ended = history.completedOperations.filter(
    (operation) => operation.type === 'ok' && nodes.has(operation),
  )
  const edges = new EdgeCollector()
  if (wwEdges) addWriteEdges(history, nodes, edges)
  addReadEdges(operations, nodes, edges)
  addProcessEdges(operations, edges)
  addRealtimeEdges({ operations, ended, nodes }, edges)
  return { ...edges.toSparseRowGraph(operations.length + ended.length), operations }
}

class EdgeCollector {
  readonly #sourceNodes: number[] = []
  readonly #targetNodes: number[] = []
  readonly #edgeKindBits: number[] = []
  readonly #reasons: (DependencyEvidence | null)[] = []

  add(
    edge: { readonly from: number; readonly to: number; readonly kind: number },
    reason?: DependencyEvidence,
  ): void {
    this.#sourceNodes.push(edge.from)
    this.#targetNodes.push(edge.to)
    this.#edgeKindBits.push(edge.kind)
    this.#reasons.push(reason ?? null)
  }

  /** Sorts the edges by their source. The edges of node n are then those from index `firstEdgeIndexByNode[n]` up to that of node n + 1. */
  toSparseRowGraph(nodesCount: number): Omit<OperationGraph, 'operations'> {
    const count = this.#sourceNodes.length
    const firstEdgeIndexByNode = new Int32Array(nodesCount + 1)
    for (const from of this.#sourceNodes) firstEdgeIndexByNode[from + 1]!++
    for (let node = 0; node < nodesCount; node++)
      firstEdgeIndexByNode[node + 1]! += firstEdgeIndexByNode[node]!
    const free = firstEdgeIndexByNode.slice(0, nodesCount)
    const targets = new Int32Array(count)
    const kinds = new Uint8Array(count)
    const reasons = new Array<DependencyEvidence | null>(count).fill(null)
    for (let i = 0; i < count; i++) {
      const at = free[this.#sourceNodes[i]!]!++
      targets[at] = this.#targetNodes[i]!
      kinds[at] = this.#edgeKindBits[i]!
      reasons[at] = this.#reasons[i]!
    }
    return { nodesCount, firstEdgeIndexByNode, targets, kinds, reasons }
  }
}

type GraphNodeByOperation = ReadonlyMap<IndexedOperation, number>

function addWriteEdges(
  { logsByPartition }: HistoryIndex,
  nodes: GraphNodeByOperation,
  edges: EdgeCollector,
): void {
  for (const { key, order, writerByValue } of logsByPartition.values()) {
    let before: number | null = null
    // Only the first copy of a value counts: a duplicate does not show when the value was written.
    for (const value of order.values()) {
      const node = nodes.get(writerByValue.get(value)!)
      if (node === undefined) continue
      if (before !== null && before !== node)
        edges.add({ from: before, to: node, kind: EDGE_KIND_BITS.ww }, { key, value })
      before = node
    }
  }
}

function addReadEdges(
  operations: readonly IndexedOperation[],
  nodes: GraphNodeByOperation,
  edges: EdgeCollector,
): void {
  for (const [to, operation] of operations.entries()) {
    if (operation.type !== 'ok') continue
    for (const { log, records } of operation.reads) {
      let before = -1
      for (const [, value] of records) {
        const from = nodes.get(log.writerByValue.get(value)!)
        // Consecutive values in a log were often sent by the same operation; skip the repeated edge.
        if (from === undefined || from === to || from === before) continue
        edges.add({ from, to, kind: EDGE_KIND_BITS.wr }, { key: log.key, value })
        before = from
      }
    }
  }
}

function addProcessEdges(operations: readonly IndexedOperation[], edges: EdgeCollector): void {
  const last = new Map<number, number>()
  for (const [to, { process, type }] of operations.entries()) {
    const from = last.get(process)
    if (from !== undefined) edges.add({ from, to, kind: EDGE_KIND_BITS.process })
    if (type === 'ok') last.set(process, to)
    else last.delete(process)
  }
}

function addRealtimeEdges(
  graph: {
    readonly operations: readonly IndexedOperation[]
    readonly ended: readonly IndexedOperation[]
    readonly nodes: GraphNodeByOperation
  },
  edges: EdgeCollector,
): void {
  const { operations, ended, nodes } = graph
  const kind = EDGE_KIND_BITS.realtime
  const endNode = (i: number): number => operations.length + i
  for (const [i, operation] of ended.entries()) {
    edges.add({ from: nodes.get(operation)!, to: endNode(i), kind })
    if (i > 0) edges.add({ from: endNode(i - 1), to: endNode(i), kind })
  }
  let endsBefore = 0
  for (const [node, { invocationEvent }] of operations.entries()) {
    while (endsBefore < ended.length && ended[endsBefore]!.completionEvent!.index < invocationEvent.index)
      endsBefore++
    if (endsBefore > 0) edges.add({ from: endNode(endsBefore - 1), to: node, kind })
  }
}
