const { AsyncResource } = require("node:async_hooks");

/** As p-limit 4 with one slot: whoever frees it calls the next callback, in its own async context unless the limiter `binds`. */
function limiter(binds = false) {
  const queue = [];
  const next = () => {
    queue.shift();
    queue[0]?.();
  };
  return (work) =>
    new Promise((resolve, reject) => {
      const begin = () => (async () => work())().then(resolve, reject).then(next);
      if (queue.push(binds ? AsyncResource.bind(begin) : begin) === 1) queue[0]();
    });
}

module.exports = { limiter };
