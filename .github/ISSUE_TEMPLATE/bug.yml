name: Bug
description: devts does something other than its manual says
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Do not report a security weakness here. SECURITY.md has a private way.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the error and the server log, without secrets.
    validations:
      required: true
  - type: textarea
    id: program
    attributes:
      label: A program that shows it
      description: For a failed simulation, include its seed.
      render: ts
  - type: input
    id: setup
    attributes:
      label: Versions and setup
      placeholder: devts 0.9.0, Node.js 26, three servers on PostgreSQL 18
    validations:
      required: true
