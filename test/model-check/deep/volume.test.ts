import { holdScope } from '../hold-scope.js'

holdScope('volume', 3)
