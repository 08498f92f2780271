/** The edges of node n are at the indexes from `firstEdgeIndexByNode[n]` up to `firstEdgeIndexByNode[n + 1]`. */
export interface CompressedSparseRowGraph {
  readonly nodesCount: number
  readonly firstEdgeIndexByNode: Int32Array
  readonly targets: Int32Array
  /** The kind of each edge, as one bit. */
  readonly kinds: Uint8Array
}

/**
 * Finds the cycles in the graph of a test's operations, where a cycle means that no order of them is consistent. This is Tarjan's algorithm
 * for strongly connected components, over the edges whose kind is in the mask. It does not recurse, because a graph can be a path of
 * 200,000 operations.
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
