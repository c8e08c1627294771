import { holdScope } from '../hold-scope.js'

holdScope('upgrade', 3)
