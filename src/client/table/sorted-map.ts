// An immutable map, as a weight-balanced search tree. A change copies one path, so every old root remains a valid snapshot.

export type SortedMap<Item> = Node<Item> | null

interface Node<Item> {
  readonly id: string
  readonly item: Item
  readonly left: SortedMap<Item>
  readonly right: SortedMap<Item>
  readonly size: number
}

/** A subtree may weigh three times its sibling. With these two ratios, one rotation restores that after any change. */
const WEIGHT_RATIO_MAX = 3
const DOUBLE_ROTATION_RATIO = 2

export function find<Item>(map: SortedMap<Item>, id: string): Item | undefined {
  let node = map
  while (node !== null && node.id !== id) node = id < node.id ? node.left : node.right
  return node?.item
}

export function withItem<Item>(map: SortedMap<Item>, id: string, item: Item): Node<Item> {
  if (map === null) return { id, item, left: null, right: null, size: 1 }
  const { left, right, size } = map
  if (id === map.id) return { id, item, left, right, size }
  return id < map.id
    ? balanced(withItem(left, id, item), map, right)
    : balanced(left, map, withItem(right, id, item))
}

export function without<Item>(map: SortedMap<Item>, id: string): SortedMap<Item> {
  if (map === null) return null
  const { left, right } = map
  if (id < map.id) return balanced(without(left, id), map, right)
  if (id > map.id) return balanced(left, map, without(right, id))
  if (right === null) return left
  let successor = right
  while (successor.left !== null) successor = successor.left
  return balanced(left, successor, without(right, successor.id))
}

/** In ascending order of their ids. */
export function* itemsOf<Item>(map: SortedMap<Item>): IterableIterator<Item> {
  const ancestors: Node<Item>[] = []
  for (let node = map; node !== null || ancestors.length > 0; node = node.right) {
    for (; node !== null; node = node.left) ancestors.push(node)
    node = ancestors.pop()!
    yield node.item
  }
}

function weightOf(map: SortedMap<unknown>): number {
  return (map?.size ?? 0) + 1
}

function joined<Item>(left: SortedMap<Item>, { id, item }: Node<Item>, right: SortedMap<Item>): Node<Item> {
  return { id, item, left, right, size: weightOf(left) + weightOf(right) - 1 }
}

function balanced<Item>(left: SortedMap<Item>, top: Node<Item>, right: SortedMap<Item>): Node<Item> {
  if (right !== null && weightOf(right) > WEIGHT_RATIO_MAX * weightOf(left)) {
    const { left: inner, right: outer } = right
    return inner === null || weightOf(inner) < DOUBLE_ROTATION_RATIO * weightOf(outer)
      ? joined(joined(left, top, inner), right, outer)
      : joined(joined(left, top, inner.left), inner, joined(inner.right, right, outer))
  }
  if (left !== null && weightOf(left) > WEIGHT_RATIO_MAX * weightOf(right)) {
    const { right: inner, left: outer } = left
    return inner === null || weightOf(inner) < DOUBLE_ROTATION_RATIO * weightOf(outer)
      ? joined(outer, left, joined(inner, top, right))
      : joined(joined(outer, left, inner.left), inner, joined(inner.right, top, right))
  }
  return joined(left, top, right)
}
