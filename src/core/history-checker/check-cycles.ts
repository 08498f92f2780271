// CHK-15: finds dependency cycles between operations, which no correct log can produce. In Adya's terms, G0 is a cycle of
// write-write edges, and G1c a cycle with write-read edges. The suffix -process means that the cycle also needs the order within
// a process, and -realtime that it needs real-time order.
// The input is a history: the list of what test clients did and observed. A process is one such client.
import type { AnomalyExemption, AnomalyReport, CycleAnomalyName, CycleEdge, EmitAnomaly } from './anomaly.ts'
import { eventIndex, type HistoryIndex } from './history-index.ts'
import { EDGE_KIND_BITS, type OperationGraph, operationGraph } from './operation-graph.ts'
import { strongComponents } from './strong-components.ts'

/**
 * The graph orders operations. A write-write edge (`ww`) leads from a send to the next one in the same log, and a write-read edge (`wr`)
 * from a send to an operation that read its record.
 */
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
          reportCycle(graph, { search, cycle }, emit)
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
      const back = shortestPath(graph, { from: targets[edge]!, to: node, mask, components })
      done.add(component)
      yield [{ node, edge }, ...back]
      break
    }
  }
}

/** Finds the path by breadth-first search. Edges from the auxiliary nodes that encode real-time order have length 0. */
function shortestPath(
  graph: OperationGraph,
  search: {
    readonly from: number
    readonly to: number
    readonly mask: number
    readonly components: Int32Array
  },
): readonly NodeAndOutgoingEdge[] {
  const { firstEdgeIndexByNode, targets, kinds, operations } = graph
  const { from, to, mask, components } = search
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
  { search, cycle }: { readonly search: CycleSearch; readonly cycle: readonly NodeAndOutgoingEdge[] },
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
