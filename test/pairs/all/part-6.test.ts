import { holdCases } from '../hold-cases.js'

holdCases('part 6 of all pairs', ['--shard', '6/8'])
