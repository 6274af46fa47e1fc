// The scenarios share one server, so they run one after another in one process.
import './langchain.js';
import './langgraph.js';
import './redis-om.js';
import './failover.js'; // This one is last, because it kills a node.
