// CHK-15: finds dependency cycles between operations, which no correct log can produce. In Adya's terms, G0 is a cycle of
// write-write edges, and G1c a cycle with write-read edges. The suffix -process means that the cycle also needs the order within
// a process, and -realtime that it needs real-time order.
import type { CycleEdge, CycleName, EmitReport, Exemption, Report } from './finding.ts'
import { eventIndex, type HistoryIndex } from './history-index.ts'
import { EDGE, type OperationGraph, operationGraph } from './operation-graph.ts'
import { strongComponents } from './strong-components.ts'

interface CycleSearch {
  readonly name: 'G0' | 'G1c'
  readonly kinds: number
  /** The edge kind that a cycle must contain to count as this anomaly. */
  readonly closing: number
  readonly exemption?: Exemption
}

const G0: CycleSearch = { name: 'G0', kinds: EDGE.ww, closing: EDGE.ww }
/**
 * Searches for G1c (cycles with a write-read edge): first without write-write edges, then with them, because cycles that
 * need them are tolerated by default.
 */
const G1C: readonly CycleSearch[] = [
  { name: 'G1c', kinds: EDGE.wr, closing: EDGE.wr },
  { name: 'G1c', kinds: EDGE.ww | EDGE.wr, closing: EDGE.wr, exemption: 'write-order' },
]

/** Extra edge kinds to try in turn: none, process order, then real-time order too. A cycle with fewer is stronger evidence. */
const ORDERING_EDGE_MASKS = [0, EDGE.process, EDGE.process | EDGE.realtime] as const

export function checkCycles(history: HistoryIndex, wwEdges: boolean, emit: EmitReport): void {
  const graph = operationGraph(history, wwEdges)
  // If the full graph is acyclic, so is every subgraph.
  const all = EDGE.ww | EDGE.wr | EDGE.process | EDGE.realtime
  if (strongComponents(graph, all).every((component) => component === -1)) return
  for (const families of [[G0], G1C]) {
    // Nodes of the cycles already reported, so that each strongly connected component is reported once.
    const known = new Set<number>()
    for (const family of families) {
      for (const order of ORDERING_EDGE_MASKS) {
        const { kinds, closing } = family
        for (const cycle of findCycles(graph, { mask: kinds | order, closing, known })) {
          for (const { node } of cycle) known.add(node)
          reportCycle(graph, { family, cycle }, emit)
        }
      }
    }
  }
}

interface CycleStep {
  readonly node: number
  readonly edge: number
}

/** Yields one cycle with an edge of kind `closing` per strongly connected component, skipping those already reported. */
function* findCycles(
  graph: OperationGraph,
  search: { readonly mask: number; readonly closing: number; readonly known: ReadonlySet<number> },
): Generator<readonly CycleStep[]> {
  const { nodesCount, starts, targets, kinds } = graph
  const { mask, closing, known } = search
  const components = strongComponents(graph, mask)
  const done = new Set([...known].map((node) => components[node]!))
  for (let node = 0; node < nodesCount; node++) {
    const component = components[node]!
    if (component === -1 || done.has(component)) continue
    for (let edge = starts[node]!; edge < starts[node + 1]!; edge++) {
      if ((kinds[edge]! & closing) === 0 || components[targets[edge]!] !== component) continue
      const back = shortestPath(graph, { from: targets[edge]!, to: node, mask, components })
      done.add(component)
      yield [{ node, edge }, ...back]
      break
    }
  }
}

/** Breadth-first search that counts only operations: edges from the graph's auxiliary completion nodes have length 0. */
function shortestPath(
  graph: OperationGraph,
  search: {
    readonly from: number
    readonly to: number
    readonly mask: number
    readonly components: Int32Array
  },
): readonly CycleStep[] {
  const { starts, targets, kinds, operations } = graph
  const { from, to, mask, components } = search
  const cameBy = new Map<number, CycleStep | null>()
  const isCompletion = (node: number): boolean => node >= operations.length
  let level: { readonly node: number; readonly by: CycleStep | null }[] = [{ node: from, by: null }]
  while (!cameBy.has(to)) {
    const next: typeof level = []
    // Nodes reached by zero-length edges are appended to `level`, so this loop visits them too.
    for (const { node, by } of level) {
      if (cameBy.has(node)) continue
      cameBy.set(node, by)
      for (let edge = starts[node]!; edge < starts[node + 1]!; edge++) {
        const target = targets[edge]!
        if ((kinds[edge]! & mask) === 0 || components[target] !== components[from]) continue
        const reached = { node: target, by: { node, edge } }
        if (isCompletion(node)) level.push(reached)
        else next.push(reached)
      }
    }
    level = next
  }
  const path: CycleStep[] = []
  for (let step = cameBy.get(to)!; step !== null; step = cameBy.get(step.node)!) path.push(step)
  return path.toReversed()
}

function reportCycle(
  graph: OperationGraph,
  found: { readonly family: CycleSearch; readonly cycle: readonly CycleStep[] },
  emit: EmitReport,
): void {
  const edges = cycleEdges(graph, found.cycle)
  const types = new Set(edges.map(({ type }) => type))
  const suffix = types.has('realtime') ? '-realtime' : types.has('process') ? '-process' : ''
  const name: CycleName = `${found.family.name}${suffix}`
  const keys = new Set(edges.flatMap(({ key }) => (key === undefined ? [] : [key])))
  const events = [...new Set(edges.map(({ from }) => from))]
  const report: Report = {
    name,
    key: keys.size === 1 ? [...keys][0]! : null,
    process: null,
    events: events.toSorted((a, b) => a - b),
    evidence: { edges },
    message: `A circle, so that no order of the operations explains what was seen: ${edges.map(describeEdge).join('; ')}.`,
  }
  emit(report, found.family.exemption)
}

/** Converts a cycle to edges between operations, skipping the auxiliary nodes that encode real-time order. */
function cycleEdges(
  { operations, kinds, reasons, targets }: OperationGraph,
  cycle: readonly CycleStep[],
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
  if (kind === EDGE.ww) return 'ww'
  if (kind === EDGE.wr) return 'wr'
  return kind === EDGE.process ? 'process' : 'realtime'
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
