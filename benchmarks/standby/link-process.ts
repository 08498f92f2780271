// Runs the link between two regions in a process of its own, so that the work of the benchmark's clients does not add to its delay.
import { Link, type LinkState } from '../link.js'

const IN_FLIGHT_MAX_BYTES = 8 * 2 ** 20

const [roundTripMs, ...targetPorts] = process.argv.slice(2).map(Number) as [number, ...number[]]
const link = new Link(roundTripMs, IN_FLIGHT_MAX_BYTES)

process.on('message', (state: LinkState) => {
  link.setState(state)
  process.send!(state)
})
process.on('disconnect', () => process.exit())
process.send!(await link.proxy(targetPorts))
