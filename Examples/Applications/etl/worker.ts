// Executes imports until it is stopped.

import { app, store } from "./etl";

app.serve(undefined, { store }).then((connection) => {
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, connection.close);
});
