// CHK-15: finds dependency cycles between operations, which no correct log can produce. In Adya's terms, G0 is a cycle of write-write
// edges, and G1c a cycle with write-read edges. The suffix -process means that the cycle also needs the order within a process, and
// -realtime that it needs real-time order. The input is a history: the list of what test clients did and observed. A process is one such
// client.
//
// An edge of the graph means that one operation must precede another (after Elle by K. Kingsbury):
// - `ww`: it wrote a record at a lower offset of the same partition. The graph has these edges only with the option `wwEdges`.
// - `wr`: it wrote a record that the other read.
// - `process`: the same client ran it first, and it succeeded (`ok`).
// - `realtime`: it succeeded before the other began.
import type { AnomalyExemption, AnomalyReport, CycleAnomalyName, CycleEdge, EmitAnomaly } from './anomaly.ts'
import type { HistoryValue, TopicPartitionKey } from './history.ts'
import { eventIndex, type HistoryIndex, type IndexedOperation } from './history-index.ts'

const EDGE_KIND_BITS = { ww: 1, wr: 2, process: 4, realtime: 8 } as const

interface CycleSearch {
  readonly name: 'G0' | 'G1c'
  readonly edgeKindMask: number
  /** The edge kind that a cycle must contain to count as this anomaly. */
  readonly requiredEdgeKindBit: number
  readonly exemption?: AnomalyExemption
}

const G0_WRITE_CYCLE_SEARCH: CycleSearch = {
  name: 'G0',
  edgeKindMask: EDGE_KIND_BITS.ww,
  requiredEdgeKindBit: EDGE_KIND_BITS.ww,
}
/**
 * G1c is searched first without write-write edges, then with them. A cycle that needs them is tolerated by default (`exemption`), because
 * concurrent transactions interleave their writes, so the order of offsets is not an order of the transactions.
 */
const G1C_READ_CYCLE_SEARCHES: readonly CycleSearch[] = [
  { name: 'G1c', edgeKindMask: EDGE_KIND_BITS.wr, requiredEdgeKindBit: EDGE_KIND_BITS.wr },
  {
    name: 'G1c',
    edgeKindMask: EDGE_KIND_BITS.ww | EDGE_KIND_BITS.wr,
    requiredEdgeKindBit: EDGE_KIND_BITS.wr,
    exemption: 'write-order',
  },
]

/** Extra edge kinds to try in turn: none, process order, then real-time order too. A cycle with fewer is stronger evidence. */
const ORDERING_EDGE_MASKS = [
  0,
  EDGE_KIND_BITS.process,
  EDGE_KIND_BITS.process | EDGE_KIND_BITS.realtime,
] as const

export function checkCycles(history: HistoryIndex, wwEdges: boolean, emit: EmitAnomaly): void {
  const graph = operationGraph(history, wwEdges)
  // If the full graph is acyclic, so is every subgraph.
  const all = EDGE_KIND_BITS.ww | EDGE_KIND_BITS.wr | EDGE_KIND_BITS.process | EDGE_KIND_BITS.realtime
  if (strongComponents(graph, all).every((component) => component === -1)) return
  for (const searches of [[G0_WRITE_CYCLE_SEARCH], G1C_READ_CYCLE_SEARCHES]) {
    // Nodes of the cycles already reported, so that each strongly connected component is reported once.
    const reportedNodes = new Set<number>()
    for (const search of searches) {
      for (const orderingMask of ORDERING_EDGE_MASKS) {
        const edgeKindMask = search.edgeKindMask | orderingMask
        for (const cycle of findCycles(graph, { ...search, edgeKindMask }, reportedNodes)) {
          for (const { node } of cycle) reportedNodes.add(node)
          reportCycle(graph, search, cycle, emit)
        }
      }
    }
  }
}

interface NodeAndOutgoingEdge {
  readonly node: number
  readonly edge: number
}

/** Yields one cycle with an edge of the required kind per strongly connected component, skipping those already reported. */
function* findCycles(
  graph: OperationGraph,
  { edgeKindMask: mask, requiredEdgeKindBit }: CycleSearch,
  reportedNodes: ReadonlySet<number>,
): Generator<readonly NodeAndOutgoingEdge[]> {
  const { nodesCount, firstEdgeIndexByNode, targets, kinds } = graph
  const components = strongComponents(graph, mask)
  const done = new Set([...reportedNodes].map((node) => components[node]!))
  for (let node = 0; node < nodesCount; node++) {
    const component = components[node]!
    if (component === -1 || done.has(component)) continue
    for (let edge = firstEdgeIndexByNode[node]!; edge < firstEdgeIndexByNode[node + 1]!; edge++) {
      if ((kinds[edge]! & requiredEdgeKindBit) === 0 || components[targets[edge]!] !== component) continue
      const back = shortestPath(graph, targets[edge]!, node, mask, components)
      done.add(component)
      yield [{ node, edge }, ...back]
      break
    }
  }
}

/** Finds the path by breadth-first search. Edges from the auxiliary nodes that encode real-time order have length 0. */
function shortestPath(
  graph: OperationGraph,
  from: number,
  to: number,
  mask: number,
  components: Int32Array,
): readonly NodeAndOutgoingEdge[] {
  const { firstEdgeIndexByNode, targets, kinds, operations } = graph
  const predecessors = new Map<number, NodeAndOutgoingEdge | null>()
  const isCompletion = (node: number): boolean => node >= operations.length
  let level: { readonly node: number; readonly by: NodeAndOutgoingEdge | null }[] = [{ node: from, by: null }]
  while (!predecessors.has(to)) {
    const next: typeof level = []
    // Nodes reached by zero-length edges are appended to `level`, so this loop visits them too.
    for (const { node, by } of level) {
      if (predecessors.has(node)) continue
      predecessors.set(node, by)
      for (let edge = firstEdgeIndexByNode[node]!; edge < firstEdgeIndexByNode[node + 1]!; edge++) {
        const target = targets[edge]!
        if ((kinds[edge]! & mask) === 0 || components[target] !== components[from]) continue
        const reached = { node: target, by: { node, edge } }
        if (isCompletion(node)) level.push(reached)
        else next.push(reached)
      }
    }
    level = next
  }
  const path: NodeAndOutgoingEdge[] = []
  for (let step = predecessors.get(to)!; step !== null; step = predecessors.get(step.node)!) path.push(step)
  return path.toReversed()
}

function reportCycle(
  graph: OperationGraph,
  search: CycleSearch,
  cycle: readonly NodeAndOutgoingEdge[],
  emit: EmitAnomaly,
): void {
  const edges = cycleEdges(graph, cycle)
  const types = new Set(edges.map(({ type }) => type))
  const suffix = types.has('realtime') ? '-realtime' : types.has('process') ? '-process' : ''
  const name: CycleAnomalyName = `${search.name}${suffix}`
  const keys = new Set(edges.flatMap(({ key }) => (key === undefined ? [] : [key])))
  const events = [...new Set(edges.map(({ from }) => from))]
  const report: AnomalyReport = {
    name,
    key: keys.size === 1 ? [...keys][0]! : null,
    process: null,
    events: events.toSorted((a, b) => a - b),
    evidence: { edges },
    message: `A circle, so that no order of the operations explains what was seen: ${edges.map(describeEdge).join('; ')}.`,
  }
  emit(report, search.exemption)
}

/** Converts a cycle to edges between operations, skipping the auxiliary nodes that encode real-time order. */
function cycleEdges(
  { operations, kinds, reasons, targets }: OperationGraph,
  cycle: readonly NodeAndOutgoingEdge[],
): readonly CycleEdge[] {
  const edges: CycleEdge[] = []
  let from = cycle[0]!.node
  for (const { edge } of cycle) {
    const to = targets[edge]!
    if (to >= operations.length) continue
    const ends = { from: eventIndex(operations[from]!), to: eventIndex(operations[to]!) }
    const reason = reasons[edge]
    const type = edgeType(kinds[edge]!)
    edges.push(reason == null ? { type, ...ends } : { type, ...ends, ...reason })
    from = to
  }
  return edges
}

function edgeType(kind: number): CycleEdge['type'] {
  if (kind === EDGE_KIND_BITS.ww) return 'ww'
  if (kind === EDGE_KIND_BITS.wr) return 'wr'
  return kind === EDGE_KIND_BITS.process ? 'process' : 'realtime'
}

function describeEdge({ type, from, to, key, value }: CycleEdge): string {
  switch (type) {
    case 'ww':
      return `event ${from} wrote to ${key} just before ${JSON.stringify(value)} of event ${to}`
    case 'wr':
      return `event ${from} wrote ${JSON.stringify(value)} to ${key}, which event ${to} read`
    case 'process':
      return `event ${from} came before event ${to} in the same process`
    case 'realtime':
      return `event ${from} had ended before event ${to} began`
  }
}

interface DependencyEvidence {
  readonly key: TopicPartitionKey
  readonly value: HistoryValue
}

/** The edges of node n are at the indexes from `firstEdgeIndexByNode[n]` up to `firstEdgeIndexByNode[n + 1]`. */
interface CompressedSparseRowGraph {
  readonly nodesCount: number
  readonly firstEdgeIndexByNode: Int32Array
  readonly targets: Int32Array
  /** The kind of each edge, as one bit. */
  readonly kinds: Uint8Array
}

interface OperationGraph extends CompressedSparseRowGraph {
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
function operationGraph(history: HistoryIndex, wwEdges: boolean): OperationGraph {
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
  addRealtimeEdges(operations, ended, nodes, edges)
  return { ...edges.toSparseRowGraph(operations.length + ended.length), operations }
}

class EdgeCollector {
  readonly #sourceNodes: number[] = []
  readonly #targetNodes: number[] = []
  readonly #edgeKindBits: number[] = []
  readonly #reasons: (DependencyEvidence | null)[] = []

  add(from: number, to: number, kind: number, reason?: DependencyEvidence): void {
    this.#sourceNodes.push(from)
    this.#targetNodes.push(to)
    this.#edgeKindBits.push(kind)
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
      if (before !== null && before !== node) edges.add(before, node, EDGE_KIND_BITS.ww, { key, value })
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
        edges.add(from, to, EDGE_KIND_BITS.wr, { key: log.key, value })
        before = from
      }
    }
  }
}

function addProcessEdges(operations: readonly IndexedOperation[], edges: EdgeCollector): void {
  const last = new Map<number, number>()
  for (const [to, { process, type }] of operations.entries()) {
    const from = last.get(process)
    if (from !== undefined) edges.add(from, to, EDGE_KIND_BITS.process)
    if (type === 'ok') last.set(process, to)
    else last.delete(process)
  }
}

function addRealtimeEdges(
  operations: readonly IndexedOperation[],
  ended: readonly IndexedOperation[],
  nodes: GraphNodeByOperation,
  edges: EdgeCollector,
): void {
  const kind = EDGE_KIND_BITS.realtime
  const endNode = (i: number): number => operations.length + i
  for (const [i, operation] of ended.entries()) {
    edges.add(nodes.get(operation)!, endNode(i), kind)
    if (i > 0) edges.add(endNode(i - 1), endNode(i), kind)
  }
  let endsBefore = 0
  for (const [node, { invocationEvent }] of operations.entries()) {
    while (endsBefore < ended.length && ended[endsBefore]!.completionEvent!.index < invocationEvent.index)
      endsBefore++
    if (endsBefore > 0) edges.add(endNode(endsBefore - 1), node, kind)
  }
}

/**
 * Tarjan's algorithm for strongly connected components, over the edges whose kind is in the mask. It does not recurse, because a graph can
 * be a path of 200,000 operations.
 * @returns the component number of each node; -1 for a node that is on no cycle
 */
export function strongComponents(graph: CompressedSparseRowGraph, mask: number): Int32Array {
  const { nodesCount, firstEdgeIndexByNode, targets, kinds } = graph
  const components = new Int32Array(nodesCount).fill(-1)
  const visitOrder = new Int32Array(nodesCount)
  const lowLinks = new Int32Array(nodesCount)
  const isOnStack = new Uint8Array(nodesCount)
  const nextEdges = firstEdgeIndexByNode.slice(0, nodesCount)
  const stack = new Int32Array(nodesCount)
  const path = new Int32Array(nodesCount)
  let stackSize = 0
  let visited = 0
  let componentsCount = 0

  const popComponent = (node: number): void => {
    const size = stackSize
    do {
      stackSize--
      isOnStack[stack[stackSize]!] = 0
    } while (stack[stackSize] !== node)
    if (size - stackSize === 1) return
    for (let i = stackSize; i < size; i++) components[stack[i]!] = componentsCount
    componentsCount++
  }

  for (let root = 0; root < nodesCount; root++) {
    if (visitOrder[root] !== 0) continue
    let depth = 0
    path[0] = root
    while (depth >= 0) {
      const node = path[depth]!
      if (visitOrder[node] === 0) {
        visited++
        visitOrder[node] = visited
        lowLinks[node] = visited
        stack[stackSize++] = node
        isOnStack[node] = 1
      }
      let edge = nextEdges[node]!
      const end = firstEdgeIndexByNode[node + 1]!
      for (; edge < end; edge++) {
        if ((kinds[edge]! & mask) === 0) continue
        const target = targets[edge]!
        if (visitOrder[target] === 0) break
        if (isOnStack[target] === 1 && lowLinks[target]! < lowLinks[node]!) lowLinks[node] = lowLinks[target]!
      }
      nextEdges[node] = edge
      if (edge < end) {
        // This edge is revisited once its target is done, to propagate the target's low-link value.
        path[++depth] = targets[edge]!
        continue
      }
      if (lowLinks[node] === visitOrder[node]) popComponent(node)
      depth--
    }
  }
  return components
}
