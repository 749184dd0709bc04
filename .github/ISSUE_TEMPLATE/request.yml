name: Question or request
description: devts or its manual lacks something that you need
body:
  - type: textarea
    id: goal
    attributes:
      label: What do you want to do?
    validations:
      required: true
  - type: textarea
    id: tried
    attributes:
      label: What have you tried, and which pages have you read?
