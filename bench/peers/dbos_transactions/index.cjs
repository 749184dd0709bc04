exports.DBOS = require("@dbos-inc/dbos-sdk").DBOS;
exports.DrizzleDataSource =
  require("@dbos-inc/drizzle-datasource").DrizzleDataSource;
